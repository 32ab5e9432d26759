// Some faults of a member do not show in Raft until it is too late, such as a full or slow disk. Each member therefore
// probes its own disk, and exchanges reports with the others outside the log. The monitor also calls the webhook,
// through notifier.ts.

import { constants } from "node:fs";
import { open, rm, statfs } from "node:fs/promises";
import { join } from "node:path";
import { type MemberDisk, type MemberReport, memberReport } from "../../api/contract/member.ts";
import { diskProblems, SYNC_SLOW_MS } from "../../api/contract/member-problems.ts";
import { describeProblem } from "../../api/contract/problem.ts";
import { askMember, type FindMember } from "../../api/server/members.ts";
import { type Route, route } from "../../api/server/route.ts";
import type { Logins } from "../../core/machine/ssh/logins.ts";
import type { TimedSync } from "../../core/raft/confirmation-limit.ts";
import { openDisk } from "../../core/raft/disk.ts";
import { type Clock, sleep } from "../../util/clock.ts";
import { describeError } from "../../util/error.ts";
import type { Config } from "../config.ts";
import type { ReturnedMembers } from "../retirement.ts";
import {
  type Notifier,
  type NotifierOptions,
  openNotifier,
  progressFile,
  rescuedProgressFile,
} from "./notifier.ts";
import { createQuorumLog } from "./quorum.ts";

const REPORT_MS = 5_000;
const NOTIFY_MS = 2_000;
const DELIVER_MS = 500;

export interface Monitor {
  readonly reports: ReadonlyMap<string, MemberReport>;
  readonly route: Route;
  /** Starts the background work, which lasts as long as the process. */
  start(): Promise<void>;
}

/** Measures this member's disk, exchanges reports with the other members, logs a loss of quorum, and calls the webhook. */
export function createMonitor(
  config: Config,
  findMember: FindMember,
  logins: Logins,
  returned: ReturnedMembers,
  otherSync: () => TimedSync | undefined,
  options: NotifierOptions,
): Monitor {
  const { consensus, clock, log } = options;
  const probe = createDiskProbe(config.data_dir, clock, syncProbeFile, otherSync);
  const reports = new Map<string, MemberReport>();
  let notifier: Notifier | undefined;
  let logged: readonly string[] = [];

  const ownReport = (): MemberReport => ({
    member: consensus.id,
    disk: probe.report(),
    loginFailures: logins.failures(),
    ...(returned.list().length > 0 && { returnedMembers: returned.list() }),
    ...notifier?.report(),
  });

  async function measure(): Promise<void> {
    await probe.measure();
    const problems = [...diskProblems(consensus.id, probe.report())];
    for (const problem of problems) {
      if (!logged.includes(problem.kind)) log("warning", describeProblem(problem));
    }

    logged = problems.map(({ kind }) => kind);
  }

  async function poll(member: string): Promise<void> {
    const call = findMember(member);

    // Raft reports members that are down.
    const answer = call
      ? await askMember({ ...call, path: "/v1/member-report" }, REPORT_MS).catch(() => undefined)
      : ownReport();

    const { data: report } = memberReport.safeParse(answer);
    if (report?.member === member) reports.set(member, report);
    else reports.delete(member);

    notifier?.skipTo(report?.notifiedUpTo);
  }

  async function repeat(pauseMs: number, work: () => Promise<unknown>): Promise<never> {
    for (;;) {
      await work().catch((error) => log("warning", `monitoring: ${describeError(error)}`));
      await sleep(clock, pauseMs);
    }
  }

  return {
    reports,
    route: route("GET /v1/member-report", "admin", {
      summary: "Get the state of this member's disk, logins and webhook (used between members)",
      isLocal: true,
      answer: memberReport,
      handle: async () => ownReport(),
    }),
    start: async () => {
      void repeat(REPORT_MS, measure);
      void repeat(REPORT_MS, () => Promise.all(consensus.members().map(({ id }) => poll(id))));

      const logQuorum = createQuorumLog(consensus, clock, log);
      void repeat(NOTIFY_MS, async () => logQuorum());

      // A webhook that is configured again later must not receive the events from the time between.
      if (!config.webhook) {
        for (const file of [progressFile, rescuedProgressFile]) {
          await rm(join(config.data_dir, file), { force: true });
        }

        return;
      }

      notifier = await openNotifier(config.webhook, openDisk(config.data_dir), options);
      const { check, checkQuorum, deliver, save } = notifier;
      for (const work of [check, checkQuorum, save]) void repeat(NOTIFY_MS, work);
      void repeat(DELIVER_MS, deliver);
    },
  };
}

/** The median of this many syncs ignores a single stall. */
const SAMPLES = 5;

/** A sync that has not returned after this time is reported without waiting for it. */
const HUNG_MS = 5_000;

/** The time between two syncs while all samples are good. Each sync writes about 16 KB, which wears a cheap disk. */
const HEALTHY_SYNC_MS = 15_000;

/** Other syncs replace the probe only for this long, because its file must date an outage if `confirmation-limit` is gone. */
const REPLACED_MS_MAX = 300_000;

interface DiskProbe {
  /** Measures the free space, and a sync if one is due. Does nothing while the previous measurement is still running. */
  measure(): Promise<void>;
  report(): MemberDisk | undefined;
}

/** An idle cluster appends nothing to its log, so only a probe finds a bad disk before an election depends on it. */
export function createDiskProbe(
  path: string,
  clock: Pick<Clock, "now" | "wall">,
  sync = syncProbeFile,
  otherSync: () => TimedSync | undefined = () => undefined,
): DiskProbe {
  let samples = new Array<number>(SAMPLES).fill(0);
  let freeBytes: number | undefined;
  let sizeBytes: number | undefined;
  let error: string | undefined;
  let startedMs: number | undefined;
  let syncDueMs = Number.NEGATIVE_INFINITY;
  let probedMs = Number.NEGATIVE_INFINITY;

  return {
    measure: async () => {
      if (startedMs !== undefined) return;

      startedMs = clock.now();
      try {
        const { bavail, bfree, blocks, bsize } = await statfs(path);
        freeBytes = bavail * bsize;
        sizeBytes = (blocks - bfree + bavail) * bsize;

        // The first measurement after the due time may be `REPORT_MS` later.
        const other = otherSync();
        const postponedMs = (other?.startedMs ?? -Infinity) + HEALTHY_SYNC_MS - REPORT_MS;
        if (other && postponedMs > syncDueMs) {
          syncDueMs = postponedMs;
          samples = [...samples.slice(1), other.tookMs];
        }

        const isDue = startedMs >= Math.min(syncDueMs, probedMs + REPLACED_MS_MAX);
        if (isDue || error !== undefined || Math.max(...samples) >= SYNC_SLOW_MS) {
          syncDueMs = startedMs + HEALTHY_SYNC_MS;
          probedMs = startedMs;
          samples = [...samples.slice(1), await sync(path, clock)];
          error = undefined;
        }
      } catch (cause) {
        freeBytes ??= 0;
        error = describeError(cause);
      }

      startedMs = undefined;
    },
    report: () => {
      const runningMs = startedMs === undefined ? 0 : clock.now() - startedMs;
      const medianMs = samples.toSorted((a, b) => a - b)[Math.floor(SAMPLES / 2)] ?? 0;
      const syncMs = Math.round(runningMs >= HUNG_MS ? runningMs : medianMs);
      return freeBytes === undefined ? undefined : { path, freeBytes, sizeBytes, syncMs, error };
    },
  };
}

const probeFile = "disk-probe";

/** When the disk was last probed, which dates a power cut of all members. A stored file may lack the time. */
export async function lastProbeAt(directory: string): Promise<number | undefined> {
  // The next probe reports a file that cannot be used.
  const content = await openDisk(directory)
    .read(probeFile)
    .catch(() => undefined);
  return Date.parse(content?.toString().trim() ?? "") || undefined;
}

/** Returns the duration of the sync in milliseconds. */
async function syncProbeFile(directory: string, clock: Pick<Clock, "now" | "wall">): Promise<number> {
  const file = await open(join(directory, probeFile), constants.O_WRONLY | constants.O_CREAT, 0o600);
  try {
    await file.write(`${new Date(clock.wall()).toISOString()}\n`);
    const startedMs = clock.now();
    await file.datasync();
    return clock.now() - startedMs;
  } finally {
    await file.close();
  }
}
