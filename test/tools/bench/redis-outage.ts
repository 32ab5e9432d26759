import { defaultLease } from "../../../src/core/lease/bound.ts";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { observe, type Visit } from "../demo/observing.ts";
import { type Cluster, setLeading, unitFile } from "../rig/cluster.ts";
import type { Machine } from "../rig/rig.ts";
import type { Bed } from "./bench.ts";
import { allReady, destroy, until } from "./site.ts";

/** What happens to redis's machine, and how it is brought back. */
export interface Loss {
  /** Whether the machine also leads the members. */
  readonly isLeader: boolean;
  /** Makes the cluster what it is to be tried on; the returned function undoes that. */
  prepare?(cluster: Cluster): Promise<() => Promise<unknown>>;
  begin(victim: Machine, cluster: Cluster): Promise<unknown>;
  end(victim: Machine): Promise<unknown>;
}

/** One outage as redis's client saw it, in milliseconds of the wall clock that client and machines share. */
export interface Outage {
  readonly victim: Machine;
  /** The last visit that the old redis acknowledged, and the first that the new one did. */
  readonly lastAt: number;
  readonly firstAt: number;
}

export interface Outages {
  readonly outages: readonly Outage[];
  /** Acknowledged visits that the new redis did not know. */
  readonly lost: number;
  /** Pairs of processes that worked on redis's data at one time. */
  readonly overlaps: number;
}

export const REDIS = "app-redis.service";
const VISITS_BEFORE = 50;

/** Loses redis's machine as often as the bed says; `each` is called while the machine is still lost. */
export async function outagesOf(
  { runs, say, cluster: open }: Bed,
  name: string,
  loss: Loss,
  each: (outage: Outage, cluster: Cluster) => Promise<void> = async () => {},
): Promise<Outages> {
  const cluster = await open();
  const undo = await loss.prepare?.(cluster);
  await cluster.expect("load", unitFile("mnt-data.mount"));
  await cluster.expect("start", unitFile(REDIS));

  let visits: Visit[] = [];
  let onVisit = (_: Visit) => {};
  const { machines, storage } = cluster.rig;

  const watched = {
    find: { by: "knocking", addresses: machines.map(({ address }) => address) },
    dataDirectory: `${storage.directory}/data/app-redis-data`,
  } as const;

  const observer = observe(watched, (visit) => {
    visits.push(visit);
    onVisit(visit);
  });

  const outages: Outage[] = [];
  for (let run = 1; run <= runs; run++) {
    const victim = await cluster.home(REDIS);
    await setLeading(cluster, victim, loss.isLeader);
    await allReady(cluster);
    visits = [];
    await until("visits are counted", () => visits.length > VISITS_BEFORE);

    // At any moment between two renewals, whatever the beat that all this waiting falls into.
    await sleep(systemClock, Math.random() * (defaultLease.ttlMs / defaultLease.renewalsPerTtl));

    const elsewhere = new Promise<Visit>((resolve) => {
      onVisit = (visit) => visit.host !== victim.address && resolve(visit);
    });

    await loss.begin(victim, cluster);
    const { at: firstAt } = await elsewhere;
    const lastAt = visits.findLast(({ host }) => host === victim.address)?.at ?? Number.NaN;
    const outage = { victim, lastAt, firstAt };

    outages.push(outage);
    say(`${run}/${runs}: ${name}: redis of ${victim.name} was silent for ${firstAt - lastAt} ms`);
    await each(outage, cluster);
    await loss.end(victim);
    await allReady(cluster);
  }

  const { lost, overlaps, writers } = await observer.stop();
  if (writers <= runs) throw new Error(`only ${writers} writers were seen in ${runs} failovers`);

  if (lost > 0 || overlaps > 0) {
    say(`WRONG: ${lost} acknowledged visits lost, ${overlaps} overlapping writers`);
  }

  await destroy(cluster, [REDIS, "mnt-data.mount"]);
  await undo?.();
  return { outages, lost, overlaps };
}
