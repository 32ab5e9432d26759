// Planned work on machines, members and backups.
import { readFileSync } from "node:fs";
import { apply, change } from "../directory.ts";
import { claim, judge, Stuck } from "../judge.ts";
import { persisting } from "../persisting.ts";
import { DB, failoverSource, hasStore, moveVerb, STORE } from "../setup.ts";
import type { Site } from "../site.ts";
import { otherHost, type Step, victim } from "./step.ts";

const claimPrimary = (site: Site, command: string, isRight: (machine: string) => boolean) =>
  claim(site, command, async () => {
    const { name } = site.database.primary();
    return isRight(name) ? undefined : `the last write went to ${name}`;
  });

export async function claimVersion(site: Site, version: string): Promise<void> {
  await claim(site, "bootstrap", async () => {
    for (const member of site.rig.machines.filter(({ kernel }) => kernel === "host")) {
      if (!(await member.exec("flotillactl", "version")).includes(version)) {
        return `${member.name} does not have version ${version}`;
      }
    }

    return undefined;
  });
}

export async function backUpAndRestore(site: Site, source = [DB]) {
  const backupBeganMs = Date.now();
  if (!(await change(site, "backup", "run", ...source))) return;

  const isVerified = await change(site, "backup", "verify", ...source);
  const isRestored = await change(site, "backup", "restore", ...source, "--yes");
  const missing = await judge(site, { consent: { kind: "restore", backupBeganMs } });
  const isShort = missing.some(({ atMs }) => atMs < backupBeganMs);

  if (isVerified && (!isRestored || isShort)) {
    site.report(
      "false_reports",
      `backup verify passed, but the restore ${isShort ? "is incomplete" : "failed"}`,
    );
  }
}

export const maintenance: readonly Step[] = [
  {
    name: "move",
    weight: 4,
    run: async (turn) => {
      const { name } = otherHost(turn);
      if (await change(turn.site, moveVerb(turn.site.setup), DB, name)) {
        await claimPrimary(turn.site, "move", (at) => at === name);
      }
    },
  },
  {
    name: "drain",
    run: async (turn) => {
      const [{ site }, { name }] = [turn, victim(turn)];
      if (await change(site, "machine", "drain", name)) {
        await claimPrimary(site, "machine drain", (at) => at !== name);
      }

      await site.operator.expect("machine", "undrain", name);
    },
  },
  { name: "rebalance", run: ({ site }) => change(site, "rebalance", "--yes") },
  {
    name: "reboot",
    weight: 2,
    run: async (turn) => {
      const { site, choice } = turn;
      const machines = choice.isTrue(0.25) ? site.hosts : [victim(turn)];
      const boots = machines.map((machine) => machine.bootId());
      const timeout = `--timeout=${2 * machines.length * site.patienceS}`;
      if (await site.operator.attempt("machine", "reboot", ...machines.map(({ name }) => name), timeout)) {
        return claim(site, "machine reboot", async () => {
          const skipped = machines.find((machine, index) => machine.bootId() === boots[index]);
          return skipped && `${skipped.name} was not rebooted`;
        });
      }

      await site.operator.attempt("machine", "reboot", "--cancel");
      for (const machine of machines) await machine.waitUp();
    },
  },
  {
    name: "systemctl-reboot",
    run: async (turn) => {
      const machine = victim(turn);
      const before = machine.bootId();

      // From a timer, because the shutdown would kill the command before it returns.
      const timer = ["systemd-run", "--on-active=1", "--timer-property=AccuracySec=100ms"];
      await turn.site.operator.on(machine, ...timer, "systemctl", "reboot");

      const problem = await persisting(3 * turn.site.patienceS, async () =>
        [undefined, before].includes(machine.bootId()) ? `${machine.name} does not reboot` : undefined,
      );
      if (problem) throw new Stuck(problem);

      await machine.waitUp();
    },
  },
  {
    name: "upgrade",
    run: async ({ site, serial }) => {
      const version = `99.0.${serial}`;
      site.operator.installVersion(version);
      if (!(await site.operator.attempt("bootstrap", "cluster.toml", "--yes"))) return;

      await claimVersion(site, version);
    },
  },
  {
    name: "restore",
    weight: 2,
    fits: ({ hasBackups }) => hasBackups,
    run: ({ site, choice }) => backUpAndRestore(site, choice.isTrue(0.7) ? [DB] : failoverSource(site.setup)),
  },
  {
    name: "new-backup-password",
    fits: (setup) => hasStore(setup) && !setup.isDeclared,
    run: async ({ site, serial, choice }) => {
      const { operator, rig } = site;
      const file = "units/db/restic.env";
      const old = readFileSync(`${operator.home}/${file}`, "utf8").trim();
      await change(site, "stop", "db-backup.timer", "db-backup.service");
      operator.write("password", `password-${serial}`);
      operator.local("cp", "password", rig.storage.directory);

      const restic = (...args: string[]) =>
        operator.on(rig.machines[0]!, "env", old, "restic", "-r", STORE, ...args);

      await restic("unlock", "--remove-all");
      await restic("key", "passwd", "--new-password-file=/srv/nas/password");
      operator.write(file, `RESTIC_PASSWORD=password-${serial}`);

      // A careless operator updates only the unit that complains.
      if (choice.isTrue(0.5)) await change(site, "load", "--replace", "units/db/db-backup.service");
      else await apply(site);

      await backUpAndRestore(site);
      await apply(site);
    },
  },
];
