import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { get, type Server } from "node:http";
import { localRoutes, staleRoutes } from "../../../src/api/routes/local.ts";
import { createMetrics } from "../../../src/api/routes/metrics.ts";
import type { PageFiles } from "../../../src/api/routes/page.ts";
import { createRequestHandler } from "../../../src/api/server/server.ts";
import type { WatchOptions } from "../../../src/api/watch.ts";
import { bundlePage } from "../../../src/build/bundle-page.mjs";
import { defaultLease } from "../../../src/core/lease/bound.ts";
import { until as untilLeadership } from "../../../src/daemon/leadership.ts";
import { serveSocket } from "../../../src/daemon/serve.ts";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { silentLog } from "../../../src/util/log.ts";
import { routes } from "../../api/leader-routes.ts";
import { machine as enrolment } from "../../core/cluster/state.ts";
import { createVirtualClock, type VirtualClock } from "../sim/clock.ts";
import { createSimulatedMachine, type SimulatedMachine } from "../sim/machine/machine.ts";
import { timeDaemons } from "../sim/time-daemon.ts";
import { createWorld } from "../sim/whole/create-world.ts";
import { createHistory } from "../sim/whole/history.ts";
import {
  clusterId,
  createSimulatedMember,
  cutPowerOfMember,
  emptyCluster,
  foundCluster,
  type SimulatedMember,
  startMember,
} from "../sim/whole/member.ts";
import { isLeading } from "../sim/whole/stage.ts";
import type { World } from "../sim/whole/world.ts";
import { until } from "./telling.ts";

/** A simulated machine and the member that runs on it. */
export interface Host {
  readonly name: string;
  readonly address: string;
  readonly machine: SimulatedMachine;
  readonly member: SimulatedMember;
}

/** The simulator's cluster at the pace of real time, with its API on a Unix socket. */
export interface SimulatedCluster {
  readonly hosts: readonly Host[];
  readonly world: World;
  power(host: Host, isOn: boolean): Promise<void>;
}

/** The directory that units/mnt-data.mount expects on every machine. */
const SHARED_PATH = "/srv/nas/data";
const TICK_MS = 10;

/** On a busy or suspended host, simulated time falls behind instead of leaping. */
const STEP_MS_MAX = 250;
const CONNECTIONS_MAX = 1_000;

export async function startSimulatedCluster(socket: string): Promise<SimulatedCluster> {
  const page = await bundlePage();
  const clock = createVirtualClock();
  clock.wall = systemClock.wall;

  const world = createWorld(
    {
      ...{ clock, random: Math.random, mutant: undefined, trace: () => {} },
      ...{ isScripted: true, hasDevices: false, isRestoring: false, isAtBounds: false },
    },
    SHARED_PATH,
  );

  // systemd-timesyncd, as on the containers.
  const timeDaemon = timeDaemons[0]!;
  const history = createHistory(world);
  const hosts = ["m1", "m2", "m3"].map((name, index) => ({
    name,
    address: `192.0.2.${11 + index}`,
    machine: createSimulatedMachine(
      createHash("sha256").update(name).digest("hex").slice(0, 32),
      timeDaemon,
      world,
    ),
    member: createSimulatedMember(`${name}.0`, { timeDaemon, history }, world),
  }));

  const [members, machines] = [hosts.map(({ member }) => member), hosts.map(({ machine }) => machine)];
  void keepPace(clock);

  const server = await serveMembers(socket, members, page);

  const power: SimulatedCluster["power"] = async ({ machine, member }, isOn) => {
    if (isOn) {
      machine.powerOn();
      return startMember(member, machines, world);
    }

    machine.powerOff();
    cutPowerOfMember(member, world);

    // The member would never answer its open requests. Clients repeat them.
    server.closeAllConnections();
  };

  await foundCluster(members, emptyCluster(clusterId, defaultLease), world);
  await Promise.all(hosts.map((host) => power(host, true)));
  await until("the members have elected a leader", () => members.some(isLeading));

  const { requests } = members.find(isLeading)!.running!.leadership!.leading()!;
  for (const { name, address, machine } of hosts) {
    const { id, clockRatePpm } = machine;
    await requests.enrol(
      enrolment(id, { name, address, clockRatePpm, metadata: { host: name } }),
      randomUUID(),
    );
  }

  return { hosts, world, power };
}

async function keepPace(clock: VirtualClock): Promise<never> {
  for (let lastMs = systemClock.now(); ;) {
    await sleep(systemClock, TICK_MS);
    const nowMs = systemClock.now();
    await clock.advance(clock.now() + Math.min(nowMs - lastMs, STEP_MS_MAX));
    lastMs = nowMs;
  }
}

type Running = NonNullable<SimulatedMember["running"]>;
type Handler = ReturnType<typeof createRequestHandler>;

/** Members forward requests over TLS, which is not simulated. Instead, the leader answers if there is one. */
async function serveMembers(
  socket: string,
  members: readonly SimulatedMember[],
  page: PageFiles,
): Promise<Server> {
  const handlers = new WeakMap<Running, Handler>();
  return serveSocket(socket, CONNECTIONS_MAX, (request, response, entrance) => {
    const { running } = members.find(isLeading) ?? members.find((each) => each.running?.leadership) ?? {};
    if (!running) return void response.destroy();

    const handle = handlers.get(running) ?? handlerOf(running, members, socket, page);
    handlers.set(running, handle);
    handle(request, response, entrance);
  });
}

/** A web UI that has connected during an election follows the next leader by this. */
const watchLeaderAt =
  (socketPath: string): WatchOptions["watchLeader"] =>
  async (write, signal) => {
    const [response] = await once(get({ socketPath, path: "/v1/watch?direct=1", signal }), "response");
    if (response.statusCode !== 200) return void response.resume();
    for await (const chunk of response.setEncoding("utf8")) write(chunk);
  };

function handlerOf(
  running: Running,
  members: readonly SimulatedMember[],
  socket: string,
  page: PageFiles,
): Handler {
  const { replica, consensus, leadership, clock } = running as Required<Running>;
  const { leading } = leadership;
  const metrics = createMetrics({ consensus, replica, leading });

  const local = {
    ...{ consensus, replica, leading, metrics, page, clock, cluster: clusterId },
    watchLeader: watchLeaderAt(socket),
    reaches: async (address: string) => {
      const peer = consensus.members().find((member) => member.address === address);
      return members.some((member) => member.id === peer?.id && member.running);
    },
  };

  return createRequestHandler(
    {
      ...{ leading, log: silentLog, clock: systemClock, answered: metrics.answered },
      rate: () => {},
      forward: async () => false,
      untilLeader: (limitMs) =>
        untilLeadership(
          () => consensus.status().leader !== undefined,
          leadership,
          AbortSignal.timeout(limitMs),
        ),
      tokens: () => replica.state.tokens.values(),
      changes: () => replica.state,
    },
    [...routes, ...localRoutes(local, routes)],
    staleRoutes(local),
  );
}
