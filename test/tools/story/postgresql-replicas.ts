import { mkdirSync, writeFileSync } from "node:fs";
import { addDisks } from "../../e2e/fixtures/local-disks.ts";
import { postgresqlPackages, postgresqlPrograms } from "../../e2e/fixtures/postgresql.ts";
import { amcheck, startLedger, TRUST, untilInSync } from "../../e2e/fixtures/replica-set.ts";
import { installPackages } from "../rig/install.ts";
import { openRig } from "../rig/rig.ts";
import type { Outcome } from "./main.ts";
import { headline, outageFigure, say, show, showBootstrap } from "./telling.ts";

// Replicated PostgreSQL on three local disks survives a switchover and a power cut without losing a commit.

const AIM_S = 16;

export async function play(): Promise<Outcome> {
  headline("Three machines with local disks, each also a member");
  await installPackages(say);

  const name = process.env["FLOTILLA_RIG"] ?? "story";
  const rig = await openRig({ name, machines: 3, packages: postgresqlPackages, say });
  const cluster = await showBootstrap(rig);
  await addDisks(rig, "2G", "ext4");

  const directory = `${rig.directory}/units`;
  const run = (...args: string[]) => show(cluster, directory, ...args);
  const listRoles = () => run("list-units", "db@*", "--fields", "unit,machine-name,role,lag");

  headline("A primary and two standbys");
  mkdirSync(directory, { recursive: true });
  writeFileSync(`${directory}/pg_hba.conf`, `${TRUST.join("\n")}\n`);

  const programs = await postgresqlPrograms(rig.machines[0]);
  const settings = ["name=db", "mount=/srv/local", "hba=pg_hba.conf", `programs=${programs}`];
  await run("render", "postgresql@.service", ...settings.map((one) => `--set=${one}`), "-o", directory);
  await run("start", `${directory}/db@.service`);
  await listRoles();

  const ledger = startLedger(rig.machines);
  await ledger.untilWriting();

  headline("A switchover, while a client commits");
  const switchoverAtMs = Date.now();
  await run("switchover", "db");

  const victim = await ledger.untilWriting();
  const switchoverMs = ledger.longestPause(switchoverAtMs);

  headline(`The power of ${victim.name} is cut, and its unsynced data are lost`);
  const cutAtMs = Date.now();
  await victim.vanish();
  say(`Commits are acknowledged by ${(await ledger.untilWriting()).name}`);

  const outageMs = ledger.longestPause(cutAtMs);
  await listRoles();

  headline(`${victim.name} comes back, and rejoins as a standby`);
  await victim.boot();
  await untilInSync(cluster);
  await listRoles();

  const { acknowledged, lost, twoWriters } = await ledger.audit();
  await ledger.stop();
  await amcheck((await untilInSync(cluster)).primary.host, victim);
  await rig.down();

  const figures = [
    `${outageFigure(outageMs, AIM_S)} switchover=${(switchoverMs / 1000).toFixed(1)}`,
    `acknowledged=${acknowledged} two_writers=${twoWriters} lost_writes=${lost}`,
  ];
  return { isOk: lost === 0 && twoWriters === 0, figures: figures.join(" ") };
}
