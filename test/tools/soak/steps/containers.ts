// An administrator's routine work on the machines of a Compose project.
import { apply, renderDatabase } from "../directory.ts";
import { awaitBackup, claim, Stuck } from "../judge.ts";
import { persisting } from "../persisting.ts";
import { DB, dataDirectory, failoverSource } from "../setup.ts";
import type { Site } from "../site.ts";
import { insist } from "./datasets.ts";
import { repair } from "./faults.ts";
import type { Step } from "./step.ts";

const onEveryMachine = (name: string, ...command: [string, ...string[]]): Step => ({
  name,
  weight: 2,
  fits: ({ isCompose }) => isCompose === true,
  run: async ({ site }) => {
    for (const machine of site.rig.machines) await site.operator.on(machine, ...command);
  },
});

/** The cluster may refuse the release and the restart, but the database must go on serving. */
async function releaseOnFullDisk(site: Site, version: number) {
  const { operator, database, patienceS } = site;
  const machine = database.primary();
  await operator.on(machine, "soak-defect", "add", "full", "/");

  try {
    await renderDatabase(site, version);
    await apply(site);
    await operator.attempt("restart", "db", `--timeout=${patienceS}`);

    const sinceMs = Date.now();
    const outage = await persisting(patienceS, async () =>
      database.hasWrittenSince(sinceMs)
        ? undefined
        : `${DB} accepts no writes after a release on a full disk`,
    );
    if (outage) throw new Stuck(outage);
  } finally {
    await operator.on(machine, "soak-defect", "remove", "full", "/");
  }
}

/** Applies a release while the root disk of the database's machine is full, frees the disk, and restores a file from an earlier snapshot. */
const fullRootDisk: Step = {
  name: "full-root-release",
  weight: 3,
  // Outside a pool, the database itself could not write.
  fits: ({ isCompose, hasPool }) => isCompose === true && hasPool === true,
  run: async ({ site, serial }) => {
    const { operator, setup, patienceS } = site;
    const name = `page${serial}`;
    const path = `${dataDirectory(setup)}/${name}`;

    const write = async (text: string) => {
      operator.write(name, text);
      await insist(site, "cp", name, `db-redis:${path}`);
    };

    await repair(site);
    await write("original");

    const writtenMs = Date.now();
    await awaitBackup(site);

    await releaseOnFullDisk(site, serial);
    await insist(site, "apply", "units", `--timeout=${2 * patienceS}`);

    await write("overwritten");
    const { stdout } = await operator.ask("backup", "list", ...failoverSource(setup), "--json");
    const snapshot = JSON.parse(stdout).snapshots.find(({ time }) => Date.parse(time) > writtenMs)?.id;
    if (!snapshot) throw new Stuck(`the history has no snapshot with ${path}`);

    await insist(site, "cp", "--from", snapshot, `db-redis:${path}`, name);
    await insist(site, "cp", name, `db-redis:${path}`);

    await claim(site, "cp", async () => {
      const read = 'cat "/proc/$(podman inspect --format {{.State.Pid}} db-redis)/root$0"';
      const text = await site.database.primary().exec("sh", "-c", read, path);
      return text.trim() === "original" ? undefined : `${path} contains ${text}`;
    });
  },
};

export const containers: readonly Step[] = [
  onEveryMachine("firewall-reload", "systemctl", "restart", "nftables"),
  onEveryMachine("podman-prune", "podman", "system", "prune", "--all", "--force"),
  fullRootDisk,
];
