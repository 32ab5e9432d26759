// Two of the three machines are lost, and return together after the rescue of the third.
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Stuck } from "../judge.ts";
import { persisting } from "../persisting.ts";
import { DB } from "../setup.ts";
import { insist } from "./datasets.ts";
import { repair } from "./faults.ts";
import { cutTogether } from "./power.ts";
import { boot } from "./replication.ts";
import { otherHost, type Step } from "./step.ts";

export const rescue: Step = {
  name: "rescue",
  // Other storage, and the neighbors, need a second machine.
  fits: ({ data, storage, hasNeighbours }) => !hasNeighbours && (data === "copied" || storage === "bind"),
  run: async (turn) => {
    const { site } = turn;
    const { operator, database, hosts, setup, patienceS } = site;
    await repair(site);

    // The survivor has the newest data, so no write may be lost.
    const survivor = setup.data === "shared" ? otherHost(turn) : database.primary();
    const lost = hosts.filter((host) => host !== survivor);
    const whole = readFileSync(`${operator.home}/cluster.toml`, "utf8").trimEnd();
    const tables = whole.split(/\n(?=\[)/);

    await cutTogether(site, lost);

    // A rescue is refused until the survivor has noticed that it has no leader.
    await sleep(site.leaseS * 1000);
    operator.write(
      "cluster.toml",
      ...tables.filter((table) => !lost.some(({ name }) => table.includes(`name = "${name}"`))),
    );

    await insist(site, "bootstrap", "cluster.toml", "--rescue", "--yes");
    site.alerts.abandon();

    const rescuedMs = Date.now();
    const outage = await persisting(patienceS, async () =>
      database.hasWrittenSince(rescuedMs) ? undefined : `${DB} accepts no writes after the rescue`,
    );
    if (outage) throw new Stuck(outage);

    await Promise.all(lost.map((machine) => boot(site, machine)));
    for (const machine of lost) {
      const problem = await persisting(patienceS, async () => {
        const state = await machine.exec("systemctl", "show", "-P", "ActiveState", "flotillad");
        return /^(inactive|failed)/.test(state) ? undefined : `the member on ${machine.name} does not retire`;
      });
      if (problem) throw new Stuck(problem);
    }

    operator.write("cluster.toml", whole);
    await insist(site, "bootstrap", "cluster.toml", "--yes");
  },
};
