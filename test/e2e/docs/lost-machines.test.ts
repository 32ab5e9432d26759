// Runs the sections of the disaster recovery guide that need spare machines, and reads the data back.

import { existsSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { formatLease } from "../../../src/bootstrap/lease.ts";
import { openReader, stepsOfPage } from "../../tools/docs/reader.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { postgresqlPackages } from "../fixtures/postgresql.ts";

const rig = await openTestRig(import.meta.url, { machines: 6, packages: postgresqlPackages });
const [m1, m2, m3, m4, m5, m6] = rig.machines;
const reader = await openReader(rig);

const [askedRescue, consent] = stepsOfPage("guides/disaster-recovery.md")
  .filter(({ skip }) => skip?.includes("lost-machines"))
  .map(({ text }) => text.trim());

const rescue = `echo off | ${askedRescue} --yes`;

async function run(text: string, more: { status?: string; expect?: string; until?: string } = {}) {
  const output = await reader.run({ at: "lost-machines", text, ...more });
  if (process.env["FLOTILLA_TRANSCRIPT"]) console.log(`$ ${text}\n${output}`);
  return output;
}

const statusShows = (until: string) => run("flotillactl cluster status || true", { until });

async function untilWhole() {
  await statusShows("members +3 of 3.*\\nmachines +3 of 3");
  await run("flotillactl list-units 'pg@*' --fields unit,role", { until: "((primary|standby)[^]*){3}" });
  await run("flotillactl backup run notes && echo saved", { until: "^saved" });
}

const sql = (on: Machine, query: string) =>
  on.exec("sh", "-c", 'cd /; timeout 60 runuser -u postgres -- psql -Atc "$0"', query);

function listMachines(...machines: Machine[]): void {
  const entries = machines.map(
    ({ name, address }) => `[[machine]]\nname = "${name}"\naddress = "${address}"\nmember = true\n`,
  );

  writeFileSync(
    `${reader.home}/cluster.toml`,
    `name = "harbour"\nmax_data_loss = "5min"\n${formatLease()}[ssh]\nuser = "root"\n${entries.join("")}`,
  );
}

listMachines(m1, m2, m3);
for (const machine of rig.machines) await machine.exec("mkdir", "-p", "/srv/local");
await run("flotillactl bootstrap cluster.toml --yes");

await run(
  "flotillactl start postgresql@.service.njk --set name=pg --set mount=/srv/local --set clients=192.0.2.0/24",
);

await run("flotillactl switchover pg m2");
await sql(m2, "CREATE TABLE orders AS SELECT generate_series(1, 100)");

writeFileSync(
  `${reader.home}/notes.service`,
  "[Service]\nStateDirectory=notes\nExecStart=/bin/sleep infinity\nRestart=always\n[X-Flotilla]\nData=/var/lib/notes\nDataStandby=yes\nMaxDataLoss=1s\n",
);

// It runs on m2, and has its standby on m1.
await run(
  "for m in m1 m3; do flotillactl machine drain $m; done; flotillactl start notes.service; flotillactl machine undrain m1",
);

await m2.exec("sh", "-c", "echo precious >/var/lib/notes/file");
await run("flotillactl backup run notes && echo saved", { until: "^saved" });
const instances = await run("flotillactl list-units 'pg@*' --fields unit,machine-name");
const [, survivor] = /(pg@\d.service)\s+m1/.exec(instances)!;

test("a service that is killed and restarted appears in the events", async () => {
  await m2.exec("systemctl", "kill", "--signal=KILL", "notes.service");
  await run("flotillactl events", { until: "notes.service failed on .*killed by signal 9" });
});

test("the rig limits the memory of an instance", () => {
  m1.limitMemory(survivor, 2 ** 30);
  assert.throws(() => m1.limitMemory("absent.service", 2 ** 30), /does not run/);
});

test("one lost machine is replaced, and needs no rescue", async () => {
  await m3.vanish();
  await statusShows("machine .* is lost");
  listMachines(m1, m2, m4);
  await run(rescue, { status: "1", expect: "it has a quorum" });
  await run("flotillactl member remove m3");
  await run("flotillactl machine remove m3");
  await run("flotillactl bootstrap cluster.toml --yes");
  await untilWhole();
  assert.match(await sql(m4, "SELECT count(*) FROM orders"), "100");
});

test("a rescue changes nothing while a machine may be alive, or without consent", async () => {
  await m4.vanish();

  // On a busy host, its fence can end in a reboot, which must not restore the quorum.
  await m2.exec("sh", "-ec", "systemctl disable flotillad; sync -f /; systemctl stop flotillad");
  await statusShows("flotillactl bootstrap cluster.toml --rescue");

  const identity = () =>
    m1.exec("sh", "-c", "cat /var/lib/flotilla/identity.json; systemctl show -P MainPID flotillad");

  const before = await identity();
  await run(rescue, { status: "1", expect: "m4 could not be inspected" });
  listMachines(m1);
  await run(rescue, { status: "1", expect: "m2 (would count as lost|answers this host)" });
  await m2.vanish();
  await run(`${askedRescue} --yes`, { status: "1", expect: "nothing was changed" });
  await run(`${rescue} --dry-run`, { expect: "lost for good: m2, m4" });
  assert.is(await identity(), before);
});

test("two lost machines take four commands, which cluster status names", async () => {
  listMachines(m1, m5);

  // The first attempt fails after the old log has been moved away.
  const dropIn = "/run/systemd/system/flotillad.service.d";
  await m1.exec(
    "sh",
    "-c",
    `mkdir ${dropIn}; printf '[Service]\\nRestart=no\\nExecStartPre=false\\n' >${dropIn}/fail.conf`,
  );

  await run(rescue, { status: "1", expect: "failed to start flotillad" });
  await m1.exec("rm", "-r", dropIn);
  await run(rescue, { expect: "as cluster harbour;" });
  await statusShows("position [1-9]");

  for (const command of consent.replace("pg@1.service", survivor).split("\n")) {
    await statusShows(command.replace(" --yes", ""));
    await run(command);
  }

  assert.match(await run("flotillactl ssh notes.service cat /var/lib/notes/file"), "precious");
  await statusShows("run: flotillactl bootstrap cluster.toml");
  listMachines(m1, m5, m6);
  await run("flotillactl bootstrap cluster.toml --yes");
  await untilWhole();
  await sql(m1, "INSERT INTO orders VALUES (101)");
  assert.match(await sql(m1, "SELECT count(*) FROM orders"), "101");
  assert.not.match(await m1.exec("cat", "/root/.ssh/authorized_keys"), / m[234]$/m);
  assert.not(existsSync(`${reader.home}/harbour.flotilla/rescue.json`));
});

test.run();
