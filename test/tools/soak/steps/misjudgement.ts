// The database's machine loses the other machines, while the workstation and the clients still reach all of them. The operator
// takes it for dead. Every command that would give it up must be refused, with one, two or three members.

import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { Machine } from "../../rig/rig.ts";
import { awaitBackup } from "../judge.ts";
import { DB, isReplicated } from "../setup.ts";
import type { Site } from "../site.ts";
import { insist } from "./datasets.ts";
import { afterFault, repair } from "./faults.ts";
import type { Step } from "./step.ts";

const tablesOf = (file: string): string[] => file.split(/\n(?=\[)/);
const describes = (table: string, { name }: Machine): boolean => table.includes(`name = "${name}"`);

async function demote(site: Site, whole: string, workers: readonly Machine[]): Promise<void> {
  const tables = tablesOf(whole).map((table) =>
    workers.some((worker) => describes(table, worker))
      ? table.replace("member = true", "member = false")
      : table,
  );

  site.operator.write("cluster.toml", ...tables);
  for (const { name } of workers) {
    await insist(site, "member", "remove", name);
  }

  await insist(site, "bootstrap", "cluster.toml", "--yes");
}

async function expectRefusal(
  { operator, report }: Site,
  isLookedFor: boolean,
  ...args: string[]
): Promise<void> {
  const { code, stderr } = await operator.type(args);
  if (code === 0) {
    report("false_reports", `flotillactl ${args.join(" ")} gave up a machine that answers`);
  } else if (isLookedFor && !stderr.includes("answers this host")) {
    report("false_reports", `flotillactl ${args.join(" ")} did not look for the machine: ${stderr}`);
  }
}

/** With one member, the victim is a worker with an endless delay. With two, it is a member, and has an endless hold. */
const misjudge = (memberCount: number): Step => ({
  name: `misjudge-${memberCount}`,
  fits: (setup) =>
    setup.storage !== "drbd" &&
    setup.storage !== "gluster" &&
    !setup.hasNeighbours &&
    !setup.hasShop &&
    !isReplicated(setup),
  expectation: afterFault,
  run: async ({ site }) => {
    const { operator, rig, database } = site;
    await repair(site);
    await awaitBackup(site);

    const victim = database.primary();
    const others = rig.machines.filter((machine) => machine !== victim);
    const whole = readFileSync(`${operator.home}/cluster.toml`, "utf8").trimEnd();
    const workers = [[victim, others[1]!], [others[1]!], []][memberCount - 1]!;

    await demote(site, whole, workers);
    if (memberCount === 1) {
      await insist(site, "lease", "--failover-delay=infinity");
      await awaitBackup(site);
    }

    operator.note(`# ${victim.name} and the other machines lose each other`);
    for (const other of others) {
      victim.shun(other);
      other.shun(victim);
    }

    await sleep((site.leaseS + 5) * 1000);

    const listed = tablesOf(readFileSync(`${operator.home}/cluster.toml`, "utf8").trimEnd());
    operator.write("cluster.toml", ...listed.filter((table) => !describes(table, victim)));
    await expectRefusal(site, memberCount === 2, "bootstrap", "cluster.toml", "--rescue", "--yes");
    await expectRefusal(site, memberCount === 2, "uninstall", "cluster.toml", "--yes");

    if (memberCount !== 2) {
      await expectRefusal(site, true, "machine", "confirm-dead", victim.name, `--confirm=${victim.name}`);
      await expectRefusal(site, memberCount === 3, "member", "remove", victim.name);
    }

    if (memberCount === 1) {
      await expectRefusal(site, true, "machine", "remove", victim.name);
      await expectRefusal(site, false, "data", "accept-loss", DB, "--yes");
      await expectRefusal(site, false, "data", "forget", DB, "--yes");
    }

    operator.note("# the network heals");
    for (const machine of rig.machines) {
      machine.heal();
    }

    await victim.waitUp();
    for (const worker of workers) {
      await operator.on(worker, "rm", "-rf", "/var/lib/flotilla");
    }

    operator.write("cluster.toml", whole);
    await insist(site, "bootstrap", "cluster.toml", "--yes");

    if (memberCount === 1) {
      await insist(site, "lease", "--failover-delay=0");
    }
  },
});

export const misjudgements: readonly Step[] = [1, 2, 3].map(misjudge);
