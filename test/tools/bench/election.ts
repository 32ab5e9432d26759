import { setTimeout as sleep } from "node:timers/promises";
import { defaultLease } from "../../../src/core/lease/bound.ts";
import type { Cluster } from "../rig/cluster.ts";
import type { Machine } from "../rig/rig.ts";
import type { Bed } from "./bench.ts";
import { untilRenewed, watchFencing } from "./lease-watch.ts";
import { allReady, until } from "./site.ts";

/** Members reopen their prepared sessions one at a time. Without this pause for each, a run would also measure the run before it. */
const LOGIN_MS = 400;

/** How the leader is lost, and whether its machine stays healthy. */
const losses = {
  "leader hands over": { spared: true, lose: handOver },
  "leader is killed": { spared: true, lose: killMember },
  "leader loses power": { spared: false, lose: (leader: Machine) => leader.vanish() },
} as const;

/**
 * What a change of leaders leaves of the leases: no healthy machine may be fenced by it. Each healthy machine's own files
 * are watched from the host.
 */
export async function measureLeaderChanges(
  cluster: Cluster,
  { runs: cuts, report, say }: Bed,
  /** The number of runs in which the leader keeps its power. */
  sparedRuns: number = cuts,
  ttlMs: number = defaultLease.ttlMs,
): Promise<void> {
  for (const [name, { spared, lose }] of Object.entries(losses)) {
    const runs = spared ? sparedRuns : cuts;
    const [registered, renewed, left, ready]: number[][] = [[], [], [], []];
    let fenced = 0;

    for (let run = 1; run <= runs; run++) {
      await allReady(cluster);
      await sleep(cluster.rig.machines.length * LOGIN_MS);

      const leader = await cluster.leader();
      const healthy = cluster.rig.machines.filter((machine) => spared || machine !== leader);
      const fencings = healthy.map(watchFencing);
      const renewals = healthy.map(untilRenewed);
      const startMs = performance.now();

      await lose(leader, cluster);
      const first = await Promise.all(renewals);
      registered?.push(...first.map(({ registeredAtMs }) => registeredAtMs - startMs));
      renewed?.push(...first.map(({ renewedAtMs }) => renewedAtMs - startMs));
      left?.push(...first.map(({ leftMs }) => leftMs));

      // The rest of a new leader's work must not cost a lease either.
      await until("the healthy machines are ready", async () => {
        const { machines } = await cluster
          .client(cluster.rig.machines.find((one) => one !== leader))
          .machines()
          .catch(() => ({ machines: [] }));
        return machines.filter(({ status }) => status === "ready").length >= healthy.length;
      });

      ready?.push(performance.now() - startMs);
      await sleep(ttlMs);
      fenced += fencings.filter((hasFenced) => hasFenced()).length;

      const least = Math.min(...first.map(({ leftMs }) => leftMs));
      say(`${run}/${runs}: ${name}: ${Math.round(least)} ms left at least, ${fenced} fenced so far`);
      if (!leader.isRunning()) await leader.boot();
    }

    report(`${name}: until a machine knows the new leader`, "ms", registered ?? []);
    report(`${name}: until its lease is renewed`, "ms", renewed ?? []);
    report(`${name}: lease left`, "ms", left ?? []);
    report(`${name}: until all machines are ready`, "ms", ready ?? []);
    report(`${name}: healthy machines fenced`, "", [fenced]);
  }
}

async function handOver(_leader: Machine, cluster: Cluster): Promise<void> {
  const { members } = await cluster.client().call("GET /v1/members");
  const next = members.find(({ role }) => role !== "leader");
  if (next) await cluster.client().call("POST /v1/members/:id/lead", { path: { id: next.id } });
}

function killMember(leader: Machine): Promise<unknown> {
  return leader.exec("systemctl", "kill", "--signal=KILL", "flotillad");
}
