// The life of flotillad: `run` opens this member's Raft log, connects it to the state machine, the API and the leader's
// work, and serves until it is told to stop. An orderly stop first hands over the leadership. leadership.ts starts the
// leader's work after an election.

import { execFile } from "node:child_process";
import { localRoutes, staleRoutes } from "../api/routes/local.ts";
import { createMachineRequests } from "../api/routes/machine-requests.ts";
import { createMetrics, type Metrics } from "../api/routes/metrics.ts";
import { leaderRoutes } from "../api/routes/routes.ts";
import { createRate } from "../api/server/caller.ts";
import { createMemberFinder, forwardRequest, reaches } from "../api/server/members.ts";
import { type ApiMember, createRequestHandler } from "../api/server/server.ts";
import type { Replica } from "../core/cluster/apply.ts";
import { isRevoked } from "../core/cluster/credentials.ts";
import type { Leader } from "../core/leader/leader.ts";
import { runFenceProgram } from "../core/machine/fence-program.ts";
import { connectMachine } from "../core/machine/link.ts";
import { waitForPort } from "../core/machine/probes/ssh-port.ts";
import { createBudget } from "../core/machine/ssh/budget.ts";
import { keepLogins } from "../core/machine/ssh/logins.ts";
import { connectLimitMs } from "../core/machine/ssh/ssh.ts";
import type { Consensus } from "../core/raft/consensus.ts";
import { createArtifactStores } from "../features/artifacts/controller/connections.ts";
import { createNames, keepDns, nameServiceOf } from "../features/dns/controller.ts";
import { sleep, systemClock } from "../util/clock.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import type { Log } from "../util/log.ts";
import { version } from "../util/version.ts";
import type { Config } from "./config.ts";
import { lockDataDirectory } from "./data-directory-lock.ts";
import { exitStatusOf } from "./exit.ts";
import { readCredentials, readSshIdentity, watchCertificate } from "./keys.ts";
import {
  createLeaderCall,
  followLeadership,
  type LeaderCall,
  type Leadership,
  until,
  watchLeaderBy,
} from "./leadership.ts";
import { logEvents, withNames } from "./log-events.ts";
import { join } from "./member.ts";
import { createMemberReports } from "./member-reports.ts";
import { withMeshDiagnosis } from "./mesh.ts";
import { createMonitor, lastProbeAt } from "./monitor/monitor.ts";
import { serveLoopback, serveSocket, serveTls } from "./serve.ts";

/** The time limit for an orderly stop, in milliseconds. Handing over leadership takes a few. */
const STOP_MS_MAX = 2_000;

const PLANNED_STOP_ADVICE =
  "exclusive units may stop unless a majority of the members keeps running; before a planned stop of more members, run flotillactl maintenance on";

/** Runs this member until it is told to stop. Never resolves, because the process ends. */
export async function run(config: Config, plainLog: Log): Promise<void> {
  const end = (reason: FlotillaError): never => {
    // After a failed write the contents of the disk are unknown, so nothing is tried again (raft.md).
    plainLog("error", `${describeError(reason)}, exiting`, { code: reason.code, at: reason.at });
    process.exit(exitStatusOf(reason));
  };

  await lockDataDirectory(config.data_dir);
  const probedAt = await lastProbeAt(config.data_dir);
  const identity = readSshIdentity(config);
  const { consensus, replica, cluster, returned, limit } = await join(config, plainLog, end);
  const lastRunAt = Math.max(probedAt ?? 0, limit.writtenAt ?? 0) || undefined;
  const log = withNames(plainLog, replica.state);

  logEvents(replica, log, systemClock.wall());
  const findMember = createMemberFinder(consensus, config.tls && readCredentials(config.tls));
  const budget = createBudget(systemClock);
  const { reach, route: reachRoute } = createMemberReports(consensus, replica, findMember, budget);
  const leading = () => leadership.leading();
  const metrics = createMetrics({ consensus, replica, leading });
  const hasLeader = () => consensus.status().leader !== undefined;
  const ttlMs = (): number => replica.state.lease.ttlMs;
  const logins = keepLogins({ identity, budget, log, hasLeader, ttlMs }, replica);

  const monitor = createMonitor(config, findMember, logins, returned, limit.lastSync, {
    consensus,
    replica,
    clock: systemClock,
    log,
    leading,
  });

  const machineRequests = createMachineRequests(identity, budget, ttlMs);
  const leadership: Leadership = followLeadership(
    {
      meter: metrics,
      lastRunAt,
      names: nameServiceOf(config.dns, consensus),
      reach,
      operate: runFenceProgram,
      backup: machineRequests.backup,
      artifactStore: createArtifactStores(identity, systemClock, budget, ttlMs),
      consensus,
      replica,
      clock: systemClock,
      random: Math.random,
      log,
      clockRatePpm: config.clock_ppm,
      connect: withMeshDiagnosis(systemClock, async (machine, as) => {
        if (as.isSilent) await waitForPort(machine, Math.max(connectLimitMs, as.patienceMs), as.signal);
        const login = logins.take(machine);
        const common = { target: machine, givenUp: machine.adoptedFrom, identity, clock: systemClock, log };
        const connect = () => connectMachine({ ...common, login, ...as });

        return login ? connect() : budget.attempt(machine, connect, as.epoch);
      }),
    },
    machineRequests,
    end,
    monitor.reports,
  );

  const names = createNames({ consensus, replica, leading, findMember });
  const callLeader = createLeaderCall(consensus, leadership, findMember);
  const watchLeader = watchLeaderBy(callLeader);
  const local = { consensus, replica, cluster, clock: systemClock, leading, metrics, watchLeader, reaches };
  const all = [...leaderRoutes(), reachRoute, names.route, monitor.route];

  const handle = createRequestHandler(
    apiMemberOf(config, { consensus, replica, leadership, metrics, callLeader }, log),
    [...all, ...localRoutes(local, all)],
    staleRoutes(local),
  );

  const { connections, http_port } = config.api;
  await serveSocket(config.socket, connections, handle);

  if (config.listen && config.tls) {
    const { host, port, public_api } = config.listen;
    const at = { host: public_api ? undefined : host, port: port + 1 };
    const isGone = (certificate: string) => isRevoked(replica.state, certificate);
    await serveTls(at, readCredentials(config.tls), connections, handle, isGone);
  }

  if (http_port !== undefined) await serveLoopback(http_port, connections, handle);
  if (config.dns) keepDns(config.dns, names, { log, answered: metrics.dnsAnswered });
  await monitor.start();
  watchCertificate(certificateExpiry(consensus), systemClock, log);
  notify(log, "--ready");
  log("notice", `flotillad ${version} started as member ${consensus.id} of cluster ${cluster}`);

  for (const signal of ["SIGTERM", "SIGINT"] as const) {
    process.once(signal, () => {
      log("notice", `received ${signal}, stopping`);
      const { maintenance, machines } = replica.state;
      if (!maintenance && machines.size > 1) log("notice", PLANNED_STOP_ADVICE);
      void stop(consensus, leadership, log, config.pause_s * 1000);
    });
  }
}

/** First hands over leadership, so that the others need no election. A single member first grants long leases. */
async function stop(consensus: Consensus, leadership: Leadership, log: Log, pauseMs: number): Promise<void> {
  notify(log, "STOPPING=1");

  const orderly = async () => {
    const { voters } = consensus.status();
    const leader = leadership.leading()?.leader;
    if (leader && voters.length === 1 && pauseMs > 0) await pause(leader, pauseMs, log);

    if (leader && voters.length > 1) {
      await leader
        .handOver()
        .catch((error) => log("info", `could not transfer leadership: ${describeError(error)}`));
    }

    leadership.end();
    await consensus.close();
  };

  await Promise.race([orderly(), sleep(systemClock, STOP_MS_MAX)]);
  process.exit(0);
}

async function pause(leader: Leader, termMs: number, log: Log): Promise<void> {
  try {
    const count = await leader.pause(termMs);
    if (count > 0) {
      log(
        "notice",
        `extended the leases of ${count} machines: their exclusive units keep running for ${termMs / 1000} s`,
      );
    }
  } catch (error) {
    log(
      "warning",
      `could not extend the leases, so exclusive units will stop when they expire: ${describeError(error)}`,
    );
  }
}

interface Parts {
  readonly consensus: Consensus;
  readonly replica: Replica;
  readonly leadership: Leadership;
  readonly metrics: Metrics;
  readonly callLeader: LeaderCall;
}

/** The reason is shared, because creating an error is the most expensive part of an abort. */
const answered = new FlotillaError("answered", "the answer has been passed on");

function apiMemberOf(
  config: Config,
  { consensus, replica, leadership, metrics, callLeader }: Parts,
  log: Log,
): ApiMember {
  return {
    log,
    clock: systemClock,
    rate: createRate(systemClock, config.api.rate),
    certificateEndsMs: () => certificateExpiry(consensus),
    tokens: () => replica.state.tokens.values(),
    changes: () => replica.state,
    answered: metrics.answered,
    leading: () => leadership.leading(),
    forward: async (request, body, response, role) => {
      const over = new AbortController();
      const call = callLeader(over);
      if (!call) return false;

      response.on("close", () => over.abort(answered));
      const forwarding = { ...call, request, body, response, role, signal: over.signal };
      const isAnswered = await forwardRequest(forwarding);
      if (!isAnswered) over.abort();

      return isAnswered;
    },
    untilLeader: (limitMs) => {
      const isSettled = () => {
        const { leader } = consensus.status();
        return leadership.leading() !== undefined || (leader !== undefined && leader !== consensus.id);
      };

      return until(isSettled, leadership, AbortSignal.timeout(limitMs));
    },
  };
}

const certificateExpiry = (consensus: Consensus): number | null =>
  consensus.members().find(({ id }) => id === consensus.id)?.announced?.certificateEndsMs ?? null;

/**
 * Tells systemd about this service (sd_notify(3)). Node has no datagram unix sockets, so systemd-notify sends the message. This needs
 * NotifyAccess=all. systemd-notify waits for systemd, because after its end nobody knows whose message it was.
 */
export function notify(log: Log, ...states: readonly string[]): void {
  if (process.env["NOTIFY_SOCKET"] === undefined) return;

  execFile("systemd-notify", states, (error) => {
    if (error) log("warning", `systemd-notify: ${error.message}`);
  });
}
