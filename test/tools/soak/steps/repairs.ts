// An operator changes the data of the stopped database.
import { readFileSync } from "node:fs";
import { claim } from "../judge.ts";
import { DB, dataDirectory, failoverSource } from "../setup.ts";
import { insist } from "./datasets.ts";
import { repair } from "./faults.ts";
import type { Step } from "./step.ts";

export const offlineRepair: Step = {
  name: "offline-repair",
  weight: 2,
  fits: ({ engine, isCompose }) => engine === "sqlite" || isCompose === true,
  run: async ({ site, serial, choice }) => {
    const { operator, setup, patienceS } = site;
    const [service, name] = [setup.isCompose ? "db-redis" : DB, `note${serial}`];
    const path = `${dataDirectory(setup)}/${name}`;
    const timeout = `--timeout=${2 * patienceS}`;

    const claimNote = (...options: string[]) =>
      claim(site, "run or cp", async () => {
        await operator.expect("cp", ...options, `${service}:${path}`, "found");
        return readFileSync(`${operator.home}/found`, "utf8") === `${name}\n` ? undefined : `${path} differs`;
      });

    await repair(site);
    await insist(site, "stop", service, timeout);
    operator.write(name, name);

    // The image of the Compose project has no shell.
    if (setup.isCompose) {
      await insist(site, "cp", name, `${service}:${path}`);
    } else {
      await operator.interrupt(Math.round(choice.between(500, 8_000)), "run", service, "sleep", "20");
      await insist(site, "run", service, "sh", "-c", `echo ${name} >${path}`);
    }

    const { stdout } = await operator.ask("backup", "list", ...failoverSource(setup), "--json");
    await claimNote("--from", JSON.parse(stdout).snapshots.at(-1).id);
    await insist(site, "start", service, timeout);
    await claimNote();
  },
};
