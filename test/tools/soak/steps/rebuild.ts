// Every machine is lost. Only the operator's files and the repository are left.
import { rmSync } from "node:fs";
import { reinstallMachines } from "../../rig/rig.ts";
import { prepareStorage } from "../deploy.ts";
import { awaitBackup, judge } from "../judge.ts";
import { DB, hasRepository } from "../setup.ts";
import { installPrograms } from "../site.ts";
import { insist } from "./datasets.ts";
import { repair } from "./faults.ts";
import { backUpAndRestore } from "./maintenance.ts";
import type { Step } from "./step.ts";

export const rebuild: Step = {
  name: "rebuild",
  fits: (setup) => hasRepository(setup) && setup.isDeclared === true,
  run: async ({ site }) => {
    const { rig, operator, setup, hosts, patienceS } = site;
    await repair(site);

    const backupBeganMs = Date.now();
    await insist(site, "backup", "run", DB);
    operator.note("# all machines get new disks");
    await reinstallMachines(rig);
    site.alerts.abandon();
    for (const { name } of hosts) rmSync(`${rig.storage.directory}/${name}.img`, { force: true });
    await Promise.all(rig.machines.map((machine) => machine.boot()));
    await installPrograms(hosts, setup);
    await prepareStorage[setup.storage](site);
    operator.local("rm", "-r", "soak.flotilla");
    await insist(site, "bootstrap", "cluster.toml", "--yes");
    await insist(site, "apply", "units", `--timeout=${3 * patienceS}`);
    await judge(site, { consent: { kind: "rebuild", backupBeganMs } });
    await awaitBackup(site);

    // The latest snapshot must now be one of the new cluster.
    await backUpAndRestore(site);
  },
};
