// One member, and a worker whose service has an endless delay. The operator gives the worker up while it runs, and then
// restores a snapshot from before it joined.

import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { clusterFile, openCluster } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { startOf, stateOf } from "../fixtures/scene.ts";

const LIMIT_MS = 90_000;
const UNIT = "manual.service";
const rig = await openTestRig(import.meta.url, { machines: 3 });
const [member, worker, spare] = rig.machines;
const directory = `${rig.directory}/operator`;
mkdirSync(directory, { recursive: true });
const cluster = openCluster(rig, 3 * LIMIT_MS);
const { expect } = cluster;

const [file, snapshot] = [`${directory}/cluster.toml`, `${directory}/old.snapshot`];

const [settings, memberTable, ...otherTables] = clusterFile(
  rig,
  {},
  "[lease]\nttl_ms = 9000\ngrace_ms = 3000\n",
).split(/(?=\[\[machine)/);

const [workerTable, spareTable] = otherTables.map((table) =>
  table.replace("member = true", "member = false"),
);

const until = (what: string, args: string[], pattern: RegExp) =>
  waitUntil(LIMIT_MS, what, async () => pattern.test((await cluster.ctl(args)).stdout));

async function expectRefusal(pattern: RegExp, ...args: string[]): Promise<void> {
  const { code, stdout, stderr } = await cluster.ctl(args);
  assert.is(code, 1, `${args.join(" ")}: ${stdout}${stderr}`);
  assert.match(stderr, pattern);
}

test("a worker that only the workstation reaches is neither confirmed dead nor removed", async () => {
  writeFileSync(file, settings + memberTable);
  await expect("bootstrap", file, "--yes");

  const text =
    "[Service]\nExecStart=/bin/sleep infinity\n[X-Flotilla]\nExclusive=yes\nFailoverDelay=infinity\n";
  writeFileSync(`${directory}/${UNIT}`, text);
  await expect("start", `${directory}/${UNIT}`);
  await expect("snapshot", "save", snapshot);

  writeFileSync(file, settings + memberTable + workerTable);
  await expect("bootstrap", file, "--yes");
  await expect("move", UNIT, "m2");

  const before = await startOf(worker, UNIT);

  member.shun(worker);
  worker.shun(member);
  await until("the worker is missed", ["list-machines", "--json"], /"(suspect|lost)"/);
  await expectRefusal(/m2 answers this host/, "machine", "confirm-dead", "m2", "--confirm=m2");
  await expectRefusal(/m2 answers this host/, "machine", "remove", "m2");

  member.heal();
  worker.heal();
  await until("the worker is back", ["cluster", "status"], /machines +2 of 2 ready/);
  assert.is(await startOf(worker, UNIT), before);
});

test("a restore waits for the worker, which its snapshot does not know", async () => {
  await member.exec("sh", "-ec", "systemctl stop flotillad; mv /var/lib/flotilla /var/lib/flotilla.old");
  rmSync(`${directory}/rig.flotilla`, { recursive: true });
  writeFileSync(file, settings + memberTable + workerTable + spareTable);

  const restore = ["bootstrap", file, `--restore=${snapshot}`, "--yes"];
  worker.partition();
  await expectRefusal(/it does not know m2/, ...restore);

  worker.heal();

  await expect(...restore);
  await expect("machine", "adopt", "m1");

  await until("the member's machine and the new one are adopted", ["restore", "status"], /adopted.*adopted/s);
  assert.match(await expect("restore", "status"), /waiting.*manual\.service/);
  assert.is.not(await stateOf(member, UNIT), "active");

  await expect("machine", "adopt", "--all");
  await waitUntil(LIMIT_MS, "the service runs again", async () => (await stateOf(member, UNIT)) === "active");

  assert.not(
    (await Promise.all([worker, spare].map((machine) => stateOf(machine, UNIT)))).includes("active"),
  );
});

test.run();
