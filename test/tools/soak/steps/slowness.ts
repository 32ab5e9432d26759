// A busy neighbour, or a hypervisor that takes a backup.
import { setTimeout as sleep } from "node:timers/promises";
import { membersOf } from "../../rig/cluster.ts";
import type { Machine } from "../../rig/rig.ts";
import { describeGrowth, stallDisk, takeBaseline, takeCensus, throttle } from "../../rig/slow.ts";
import { awaitBackup } from "../judge.ts";
import { persisting } from "../persisting.ts";
import { LAG_S } from "../rules.ts";
import { afterFault, repair } from "./faults.ts";
import { type Step, type Turn, victim } from "./step.ts";

const RECOVERY_S = 60;

const slowStep = (
  name: string,
  slowDown: (turn: Turn, machine: Machine, seconds: number) => Promise<void>,
): Step => ({
  name,
  // A machine with its own kernel has no disk on the host, and is slow already.
  fits: ({ storage }) => storage !== "drbd",
  expectation: afterFault,
  run: async (turn) => {
    const { site, choice } = turn;
    const { rig, operator } = site;
    await repair(site);
    await awaitBackup(site);

    const before = await takeBaseline(rig.machines, membersOf(rig).length);
    await slowDown(turn, victim(turn), Math.round(choice.between(5, 45)));
    operator.note(`sleep ${RECOVERY_S}`);
    await sleep(RECOVERY_S * 1000);

    const problem = await persisting(LAG_S, async () => {
      const { stdout, stderr } = await operator.ask("cluster", "status", "--json");
      if (stdout === "") return stderr;

      const { units, machines, members, problems } = JSON.parse(stdout);
      if ([units, machines, members].some(({ good, all }) => good < all)) {
        return `not healthy: ${problems.join("; ")}`;
      }

      return describeGrowth(before, await takeCensus(rig.machines)).join(", ") || undefined;
    });

    if (problem) site.report("stuck", `a minute after ${name}: ${problem}`);
  },
});

export const slowness: readonly Step[] = [
  slowStep("slow-cpu", ({ site, choice }, machine, seconds) => {
    const cores = choice.among([0.05, 0.1, 0.2]);
    site.operator.note(`just rig throttle ${machine.name} ${seconds} ${cores}`);
    return throttle(machine, seconds, cores);
  }),
  slowStep("slow-disk", ({ site }, machine, seconds) => {
    site.operator.note(`just rig stall ${machine.name} ${seconds}`);
    return stallDisk(machine, seconds);
  }),
];
