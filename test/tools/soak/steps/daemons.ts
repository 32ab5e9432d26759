// Flotilla itself fails, while all machines work.
import { setTimeout as sleep } from "node:timers/promises";
import { databaseOf } from "../setup.ts";
import type { Step } from "./step.ts";

export const hungDaemons: Step = {
  name: "hung-daemons",
  // Other services have a delay of their own, which an endless default replaces with a restart.
  fits: ({ data, storage, hasBackups }) => data === "shared" && !hasBackups && storage !== "drbd",
  run: async ({ site, choice }) => {
    const { rig, operator } = site;
    const isEndless = choice.isTrue(0.7);
    const primary = site.database.primary();
    const invocation = () => primary.exec("systemctl", "show", "-P", "InvocationID", databaseOf(site.setup));

    const signal = (name: string) =>
      Promise.all(
        rig.machines.map((one) => operator.on(one, "systemctl", "kill", `--signal=${name}`, "flotillad")),
      );

    const before = await invocation();
    if (isEndless) await operator.expect("lease", "--failover-delay", "infinity");
    await sleep(3_000);
    await signal("STOP");
    await sleep((site.leaseS + 5) * 1000);
    await signal("CONT");
    if (!isEndless) return;

    await operator.expect("lease", "--failover-delay", "0");
    if ((await invocation()) !== before) {
      site.report("stuck", "the database has stopped despite an endless delay");
    }
  },
};
