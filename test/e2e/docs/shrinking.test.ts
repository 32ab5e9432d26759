// Runs the sections of the guide to machines that shrink a cluster and move it to another server, and reads the data back.

import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openReader, stepsOfPage } from "../../tools/docs/reader.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { poolPackages } from "../fixtures/pool.ts";

const rig = await openTestRig(import.meta.url, { machines: 4, packages: poolPackages });
const [m1, m2, m3, m4] = rig.machines;
const reader = await openReader(rig);
const clusterFile = `${reader.home}/cluster.toml`;

const [shrink, addTable, grow, moveAway] = stepsOfPage("guides/machines.md")
  .filter(({ skip }) => skip?.includes("shrinking"))
  .map(({ text }) => text.trim());

async function run(
  text: string,
  more: { status?: string; expect?: string; until?: string; on?: string } = {},
) {
  const output = await reader.run({ at: "shrinking", text, ...more });
  if (process.env["FLOTILLA_TRANSCRIPT"]) {
    console.log(`[${Math.round(process.uptime())} s] $ ${text}\n${output}`);
  }

  return output;
}

function deleteTables(...machines: Machine[]): void {
  const parts = readFileSync(clusterFile, "utf8").split(/(?=^\[\[machine)/m);

  const isDeleted = (part: string) =>
    part.startsWith("[[machine") && machines.some(({ address }) => part.includes(`"${address}"`));

  writeFileSync(clusterFile, parts.filter((part) => !isDeleted(part)).join(""));
}

/** The service writes a last line when it stops, which only a final copy can contain. */
const notes = `[Service]
StateDirectory=notes
ExecStart=/bin/sleep infinity
ExecStop=/bin/sh -c 'echo stopped on %H >>/var/lib/notes/log'
[X-Flotilla]
Data=/var/lib/notes
DataStandby=yes
`;

const app =
  "[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nMachineOf=notes.service\n[X-Flotilla]\nAfter=notes.service\n";

async function expectService(on: Machine, lastWrite: string): Promise<void> {
  await run("systemctl is-active notes app | xargs || true", { on: on.name, until: "^active active" });
  assert.match(await on.exec("cat", "/var/lib/notes/log"), lastWrite);
}

const replicate = () => run("flotillactl backup run notes && echo saved", { until: "^saved" });

let hasFailed = false;

/** Each step continues with the cluster that the previous one has left. */
const step = (name: string, work: () => Promise<void>) =>
  test(name, async () => {
    assert.not(hasFailed, "an earlier step has failed");

    await work().catch(async (error) => {
      hasFailed = true;
      for (const machine of rig.machines.filter((one) => one.isRunning())) {
        console.log(await machine.exec("journalctl", "-n", "40", "-u", "flotillad"));
      }

      throw error;
    });
  });

await run(`flotillactl init ${m1.address} ${m2.address} ${m3.address} --max-data-loss 5min --yes`);
writeFileSync(clusterFile, readFileSync(clusterFile, "utf8").replace(/size = "\d+G"/, 'size = "2G"'));
await run("flotillactl bootstrap cluster.toml --yes");
writeFileSync(`${reader.home}/notes.service`, notes);
writeFileSync(`${reader.home}/app.service`, app);

await run(`for m in m1 m2; do flotillactl machine drain $m; done
flotillactl start notes.service app.service
for m in m1 m2; do flotillactl machine undrain $m; done`);

await m3.exec("sh", "-c", "echo first >/var/lib/notes/log");
await replicate();

step("the removal of an unreachable machine can be cancelled", async () => {
  const invocation = () => m3.exec("systemctl", "show", "-P", "InvocationID", "notes");
  const before = await invocation();
  await run("flotillactl member transfer m1");
  await run("flotillactl maintenance on --for 10min");
  m3.partition();
  await run("flotillactl list-machines", { until: "suspect" });
  await run("flotillactl machine remove m3 --timeout 1", { status: "6", expect: "machine undrain m3" });
  await run("flotillactl machine undrain m3", { expect: "no longer being removed" });
  m3.heal();
  await run("flotillactl cluster status || true", { until: "members +3 of 3.*\\nmachines +3 of 3" });
  await run("flotillactl maintenance off");
  assert.is(await invocation(), before);
});

step("three machines shrink to one, with the commands that bootstrap prints", async () => {
  const [bootstrap, ...removals] = shrink.split("\n");
  deleteTables(m2, m3);

  const output = await run(bootstrap, { expect: "still has 3 voting members" });
  assert.equal(output.match(/flotillactl (machine|member) remove \S+/g)?.sort(), removals);

  for (const removal of removals) await run(removal);
  await expectService(m1, "stopped on m3");
  assert.not.match(await run(bootstrap), "not listed");

  await run("flotillactl cluster status --check", {
    status: "1",
    expect: "notes.service has no copy on another machine.*DataBackup=",
  });
});

step("a removed member stays stopped, even if it reaches nobody", async () => {
  const exitStatus = "systemctl show -P ExecMainStatus flotillad";
  await run(exitStatus, { on: "m2", until: "^78" });
  m2.partition();
  await m2.exec("sh", "-c", "systemctl restart flotillad || true");
  await run(exitStatus, { on: "m2", until: "^78" });
  await Promise.all([m2.vanish(), m3.vanish()]);
});

step("with a second member, ready shows the copy and the manual failover", async () => {
  await run(addTable);
  await run(grow);
  await replicate();

  const output = await run("flotillactl ready", { status: "1", expect: "latest copy, on m4, is .* old" });
  assert.match(output, "flotillactl bootstrap cluster.toml --rescue");
});

step("an orderly shutdown of one of two members leaves the application running on the other", async () => {
  await m1.exec("systemctl", "--no-block", "poweroff");
  await expectService(m4, "stopped on m1");

  await waitUntil(60_000, "m1 is off", () => !m1.isRunning());
  await m1.boot();
  await run("flotillactl cluster status || true", { until: "machines +2 of 2" });
  await replicate();
  await run("flotillactl move notes.service m1");
});

step("the cluster moves to another server", async () => {
  await m1.exec("sh", "-c", "echo last >>/var/lib/notes/log");
  deleteTables(m1);
  await run(moveAway);
  await m1.vanish();
  await expectService(m4, "last\nstopped on m1");
  await run("flotillactl restart app.service");
});

test.run();
