// A network fault within the lease's tolerance, which must restart nothing.
import { setTimeout as sleep } from "node:timers/promises";
import { standardLease, TOLERATED_BLACKOUT_MS } from "../../../../src/core/lease/tolerance.ts";
import { blackOut } from "../../rig/machine.ts";
import { databaseOf } from "../setup.ts";
import { type Step, victim } from "./step.ts";

export const blackout: Step = {
  name: "blackout",
  weight: 3,
  // PrimaryFencing=standbys asks for an earlier failover, and DRBD that is set up by hand has its own timeouts.
  fits: ({ storage }) => storage !== "standbys" && storage !== "drbd",
  run: async (turn) => {
    const { site, choice } = turn;
    const { rig, operator } = site;
    const { ttlMs } = JSON.parse((await operator.ask("lease", "--json")).stdout);
    const toleratedMs = TOLERATED_BLACKOUT_MS - Math.max(0, standardLease.ttlMs - ttlMs);
    if (toleratedMs <= 0) return operator.note("# this lease tolerates no blackout of all machines");

    const seconds = Math.round(choice.between(0.2, 1) * toleratedMs) / 1000;
    const machines = choice.isTrue(0.3) ? rig.machines : [victim(turn)];
    const primary = site.database.primary();

    const invocation = (): Promise<string> =>
      primary.exec("systemctl", "show", "-P", "InvocationID", databaseOf(site.setup));

    const boots = rig.machines.map((machine) => machine.bootId());
    const before = await invocation();
    operator.note(`just rig blackout ${seconds} ${machines.map(({ name }) => name).join(" ")}`);

    // By then, a lease that was not renewed has ended.
    await Promise.all([blackOut(machines, seconds), sleep((site.leaseS + 3) * 1000)]);
    const rebooted = rig.machines.find((machine, index) => machine.bootId() !== boots[index]);
    if (rebooted) {
      site.report("stuck", `a blackout of ${seconds} s has rebooted ${rebooted.name}`);
    } else if ((await invocation()) !== before) {
      site.report("stuck", `a blackout of ${seconds} s has stopped the database`);
    }
  },
};
