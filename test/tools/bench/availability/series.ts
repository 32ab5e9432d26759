import { setTimeout as sleep } from "node:timers/promises";
import { createChoice } from "../../chaos/fault.ts";
import { setLeading } from "../../rig/cluster.ts";
import { createRandom } from "../../sim/clock.ts";
import type { Bed, Bench } from "../bench.ts";
import {
  blackoutOfAll,
  blackoutOfOne,
  isSelected,
  packetLoss,
  powerCut,
  powerCutOfLeader,
  reboot,
  saturation,
  shapeLinks,
  starvation,
} from "./faults.ts";
import {
  measureFault,
  type Outcome,
  reportOutcomes,
  retry,
  sum,
  untilProtected,
  untilRecovered,
} from "./outcome.ts";
import { gatherServices, machineOf, openSite, type ServiceName, type Site, serviceNames } from "./site.ts";

/** A wait before each fault, so that it meets another moment between two renewals. */
function createPause({ scenario }: Bed, { ttlMs }: Site): () => Promise<void> {
  const choice = createChoice(createRandom(scenario.seed));
  return () => sleep(choice.between(0, ttlMs / 6));
}

/** Each fault hits the machine that runs both services. It is the leader only if the fault says so. */
export const machineFaults: Bench = {
  runs: 1,
  needsMachines: true,
  measure: async (bed) => {
    const { roundTripMs = 30, blackoutS, lossS = 30 } = bed.scenario;
    const lengths = blackoutS === undefined ? [1, 3, 5] : [blackoutS];
    const kinds = [
      lengths.map(blackoutOfOne),
      lengths.map(blackoutOfAll),
      [packetLoss(roundTripMs, lossS)],
      [starvation],
      [saturation(roundTripMs)],
      [reboot],
      [powerCut],
      [powerCutOfLeader],
    ].filter(([fault]) => isSelected(bed, 3, fault));
    if (kinds.length === 0) return;

    const site = await openSite(bed, ["app-redis", "store"]);
    const pause = createPause(bed, site);
    await untilProtected(site);
    shapeLinks(site, { roundTripMs });

    for (const faults of kinds) {
      const outcomes: Outcome[] = [];
      for (const fault of Array.from({ length: bed.runs }, () => faults).flat()) {
        const victim = await retry(async () => {
          const machine = machineOf(site, "store");
          await gatherServices(site, machine);
          await setLeading(site.cluster, machine, fault.hitsLeader ?? false);
          return machine;
        });

        await untilProtected(site);
        await pause();
        outcomes.push(await measureFault(site, fault, victim));
      }

      reportOutcomes(bed.report, faults[0].kind, outcomes);
    }

    await site.close();
  },
};

type Scope = "follower" | "leader" | "all";

/** Each service gets `runs` blackouts of its machine, which go through the scopes at each round trip. All services are watched throughout. */
const blackoutsOf = (names: readonly ServiceName[], scopes: readonly Scope[], usualLossS: number): Bench => ({
  runs: 10,
  needsMachines: true,
  measure: async (bed) => {
    const { scenario, report } = bed;
    const { lossS = usualLossS } = scenario;
    const roundTrips = scenario.roundTripMs === undefined ? [100, 30, 0] : [scenario.roundTripMs];
    const choice = createChoice(createRandom(scenario.seed));
    const site = await openSite(bed, names);
    const pause = createPause(bed, site);

    await untilProtected(site);
    const outcomes: Outcome[] = [];
    for (const name of names) {
      for (let run = 0; run < bed.runs; run++) {
        const scope = scopes[Math.floor(run / roundTrips.length) % scopes.length];
        const roundTripMs = roundTrips[run % roundTrips.length];
        const seconds = scenario.blackoutS ?? choice.among([1, 2, 3, 4, 5, 5, 5, 5]);
        const fault = (scope === "all" ? blackoutOfAll : blackoutOfOne)(seconds);
        const victim = machineOf(site, name);

        if (scope !== "all" && (await retry(() => setLeading(site.cluster, victim, scope === "leader")))) {
          await untilRecovered(site);
        }

        shapeLinks(site, { roundTripMs });
        await pause();

        outcomes.push(
          await measureFault(site, { ...fault, kind: `${name}, ${roundTripMs} ms: ${fault.kind}` }, victim),
        );
      }

      const downtimes = outcomes.slice(-bed.runs).map(({ costs }) => costs[name].downtimeS);
      report(`blackouts: ${name}, added downtime`, "s", downtimes, 1);
    }

    const costs = outcomes.flatMap((outcome) => names.map((name) => outcome.costs[name]));
    report(
      "blackouts: control, added downtime",
      "s",
      outcomes.map((outcome) => outcome.costs["control"].downtimeS),
    );

    report("blackouts: restarts", "", [sum(costs.map(({ restarts }) => restarts))], 0);
    report("blackouts: lost writes", "", [sum(costs.map(({ lost }) => lost))], 0);
    report("blackouts: reboots", "", [sum(outcomes.map(({ reboots }) => reboots))], 0);

    if (lossS > 0) {
      const fault = packetLoss(roundTrips[0], lossS);
      reportOutcomes(report, fault.kind, [await measureFault(site, fault, machineOf(site, names[0]))]);
    }

    await site.close();
  },
});

export const blackouts = blackoutsOf(serviceNames, ["follower", "leader", "all"], 600);

/** Without a failover delay and an election, only the lease decides what a service survives. */
export const leaseBlackouts = blackoutsOf(["app-redis"], ["follower"], 0);
