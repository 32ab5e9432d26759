import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { FakeCluster } from "./fake-cluster.ts";
import { buildClient, runClient } from "./flotillactl.ts";

// Machines with names of cluster.toml, as people and scripts see them.

const client = await buildClient();
const cluster = await FakeCluster.start();

cluster.machines = cluster.machines.map((machine, at) =>
  at === 0 ? machine : { ...machine, name: at === 1 ? "web" : "db" },
);

test.after(async () => {
  await cluster.stop();
  await client.remove();
});

const run = (...args: readonly string[]) => runClient(client.file, args, { endpoint: cluster.endpoint });

const rows = async (...args: readonly string[]) =>
  (await run(...args, "--no-legend")).stdout
    .trimEnd()
    .split("\n")
    .map((line) => line.split(/\t+/));

test("listings show names where they are asked for, and are as before otherwise", async () => {
  cluster.add("a.service", "[Service]\nExecStart=/bin/sleep infinity\n");
  const [, second, third] = cluster.machines;
  assert.is((await run("start", "a.service")).exitCode, 0);

  const moved = await run("move", "a.service", "db");
  assert.is(moved.stdout, `Unit a.service moved to db (f1ee3000.../${third?.address})\n`);
  assert.equal(await rows("list-units"), [
    ["a.service", `f1ee3000.../${third?.address}`, "active", "running"],
  ]);
  assert.equal(await rows("list-units", "--fields", "unit,machine-name"), [["a.service", "db"]]);
  assert.equal(await rows("list-unit-files", "--fields", "unit,machine-name"), [["a.service", "db"]]);
  assert.equal(
    (await rows("list-machines", "--fields", "name")).map(([name]) => name),
    ["-", "web", "db"],
  );

  const [{ machineName }] = JSON.parse((await run("list-units", "--json")).stdout);
  assert.is(machineName, "db");
  assert.match(
    (await run("machine", "undrain", "web")).stdout,
    `Machine web (f1ee2000.../${second?.address})`,
  );
});

test("lines that fleetctl prints, too, have names on a terminal only", async () => {
  const [, , third] = cluster.machines;
  const plain = `Unit a.service launched on f1ee3000.../${third?.address}`;
  await run("stop", "a.service");
  assert.match((await run("start", "a.service")).stdout, plain);

  await run("stop", "a.service");
  const command = `'${process.execPath}' '${client.file}' --endpoint '${cluster.endpoint}' start a.service`;
  const { stdout } = await promisify(execFile)("script", ["-qec", command, "/dev/null"]);
  assert.match(stdout, `Unit a.service launched on db (f1ee3000.../${third?.address})`);
});

test("events of a machine that nobody knows are an error, not nothing", async () => {
  const { exitCode, stderr } = await run("events", "--machine", "wbe");
  assert.is(exitCode, 1);
  assert.match(stderr, /machine wbe not found/);
  assert.is((await run("events", "--machine", "c0ffee")).exitCode, 0, "it may be forgotten");
});

test.run();
