// Leaks on one machine with its own kernel and 1 GB: in a unit, in a container, and in a program that Flotilla does not manage.

import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { redis, startWriter } from "../../tools/bench/availability/writer.ts";
import { installLeak, leakCommand, writeFile } from "../../tools/bench/leaks/leak.ts";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { podmanPackages } from "../../tools/rig/podman.ts";
import { openRig, rigAvailable } from "../../tools/rig/rig.ts";
import { until } from "../../tools/story/telling.ts";

const LIMIT_MS = 180_000;

skipFileIf(rigAvailable());

const rig = await openRig({
  name: "test-leaks",
  machines: 1,
  diskGb: 8,
  releases: ["trixie"],
  kernels: ["own"],
  hasNode: true,
  packages: ["earlyoom", ...podmanPackages],
});

const [machine] = rig.machines;
await installLeak(machine);

const cluster = await bootstrapCluster(rig, undefined, {}, "earlyoom = true\n[lease]\nttl_ms = 9000\n");
const clusterFile = `${rig.directory}/operator/cluster.toml`;

async function start(name, text) {
  writeFileSync(`${rig.directory}/${name}`, text);
  await cluster.expect("start", "--no-block", `${rig.directory}/${name}`);
}

const show = async (unit, property) => (await machine.exec("systemctl", "show", "-P", property, unit)).trim();

const untilRestarted = (unit) =>
  until(`${unit} is restarted`, async () => Number(await show(unit, "NRestarts")) > 0, LIMIT_MS);

const server = "redis-server --protected-mode no --appendonly yes --appendfsync always --dir /var/tmp";
await start("db.service", `[Service]\nExecStart=${server}\n[X-Flotilla]\nExclusive=yes\n`);
const database = startWriter([machine.address], redis(6379));
await until("the database accepts writes", async () => database.host() !== undefined, LIMIT_MS);

test.after(async () => {
  database.stop();
  await rig.down();
});

async function expectNamedAndRestarted(unit) {
  await untilRestarted(unit);
  await until("the kill is named", async () => (await cluster.unit(unit)).memoryKill !== undefined, LIMIT_MS);

  assert.match(await cluster.expect("logs", unit), "a process was killed for lack of memory");
  assert.match(await cluster.expect("ps", unit), "out of memory");
  await cluster.expect("destroy", unit);
}

test("the programs that renew a lease are protected", async () => {
  const cgroups = [
    "init.scope",
    "system.slice",
    "system.slice/flotillad.service",
    "system.slice/ssh.service",
  ];

  const guard = (await show("flotilla-guard@a.service", "ControlGroup")).slice(1);

  for (const cgroup of [...cgroups, guard]) {
    assert.ok(Number(await machine.exec("cat", `/sys/fs/cgroup/${cgroup}/memory.min`)) > 0, cgroup);
  }

  const [slice, daemon] = await Promise.all(
    ["system.slice", "flotillad"].map((unit) => show(unit, "MemoryMin")),
  );
  assert.ok(Number(slice) > Number(daemon), "the slice passes enough on to a member's daemon");
});

test("a leak outside the cluster is ended, and the machine is reported as short of memory", async () => {
  await machine.exec("systemd-run", "--unit=stranger", ...leakCommand(0, 0).split(" "));

  await until("the leak is killed", async () => (await show("stranger", "Result")) === "signal", LIMIT_MS);
  await until(
    "the shortage is reported",
    async () => /m1 is short of memory/.test((await cluster.ctl(["cluster", "status"])).stdout),
    LIMIT_MS,
  );
});

test("a slow leak in a unit is ended, named, and restarted by Restart=on-failure", async () => {
  // Shared memory, such as the buffers of PostgreSQL, lowers the point at which earlyoom acts.
  await machine.exec("fallocate", "--length=256M", "/dev/shm/buffers");
  await start("app.service", `[Service]\nExecStart=${leakCommand(2048, 150)}\nRestart=on-failure\n`);
  await expectNamedAndRestarted("app.service");
});

test("so is a fast leak in a container", async () => {
  await writeFile(machine, "/etc/containers/containers.conf", '[engine]\nevents_logger = "none"');
  await machine.exec("mkdir", "-p", "/srv/root/usr");
  await machine.exec("cp", "-P", "/bin", "/lib", "/lib64", "/srv/root");

  const container = "[Container]\nRootfs=/srv/root\nVolume=/usr:/usr:ro\nNetwork=none";
  await start("box.container", `${container}\nExec=${leakCommand(0, 0)}\n[Service]\nRestart=on-failure\n`);
  await expectNamedAndRestarted("box.service");
});

test("the database beside the leaks has lost nothing, and the kernel had no need to kill", async () => {
  assert.equal(await database.audit(), { restarts: 0, lost: 0 });
  assert.is((await cluster.unit("db.service")).memoryKill, undefined);
  assert.match(await machine.exec("cat", "/proc/vmstat"), /^oom_kill 0$/m);
});

test("bootstrap stops earlyoom without its key, and uninstall removes all protection", async () => {
  const text = readFileSync(clusterFile, "utf8");
  assert.not.match(await cluster.expect("bootstrap", clusterFile, "--json"), "earlyoom");

  writeFileSync(clusterFile, text.replace("earlyoom = true", ""));
  assert.match(await cluster.expect("bootstrap", clusterFile, "--json"), "stop earlyoom");
  assert.is(await show("earlyoom", "ActiveState"), "inactive");

  writeFileSync(clusterFile, text);
  assert.match(await cluster.expect("bootstrap", clusterFile, "--json"), "start earlyoom");

  await cluster.expect("uninstall", clusterFile, "--yes");
  assert.is(await show("earlyoom", "ActiveState"), "inactive");
  assert.is(await show("system.slice", "MemoryMin"), "0");
});

test.run();
