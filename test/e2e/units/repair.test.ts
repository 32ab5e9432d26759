import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { setLeading } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { commandsOn } from "../fixtures/commands.ts";
import { bootstrapWithPool, poolPackages } from "../fixtures/pool.ts";
import { repairsOn } from "../fixtures/repairs.ts";

// `run` and `cp` for plain services with data that are stopped or crashing.

const rig = await openTestRig(import.meta.url, { machines: 3, packages: poolPackages });
const cluster = await bootstrapWithPool(rig, "1G", "[lease]\nttl_ms = 15000\n");
const { expect, home } = cluster;
const commands = commandsOn(cluster);
const { write, call, output, runs } = commands;
const { succeed, refused, read, hold, untilFree, ...repairs } = repairsOn(cluster, commands);

const service = (name: string, user: string, storage: string) =>
  write(
    `${name}.service`,
    ...[
      "[Service]",
      user,
      `StateDirectory=${name}`,
      `WorkingDirectory=%S/${name}`,
      "Restart=always",
      "RestartSec=3",
    ],
    "ExecStart=/bin/sh -c 'echo >>starts; until [ -e broken ]; do sleep 1; done; exit 1'",
    ...["[X-Flotilla]", `Data=/var/lib/${name}`, "DataInterval=1h", "FailoverDelay=0", storage],
  );

write("restic.env", "RESTIC_PASSWORD=x");

await expect(
  "start",
  service("store", "User=nobody", "DataStandby=yes"),
  service("orphan", "User=nobody", "DataStandby=yes"),
  service("vault", "DynamicUser=yes", "DataBackup=/srv/nas/vault\nSecret=restic.env"),
);

const saved = (file: string, name = "store") => read("--from", "latest", `${name}:/var/lib/${name}/${file}`);

/** Ends a command of a stopped service. Returns the check that the service becomes free, with the command's writes replicated. */
async function endCommand(name: string, ending: "SIGINT" | "SIGKILL" | "stop") {
  const { child, machine } = await hold(name, `trap '' TERM; echo ${ending} >fixed`);
  if (ending === "stop") await expect("stop", name);
  else child.kill(ending);

  await waitUntil(120_000, "the command has ended", async () => {
    const wasReserved = await repairs.isReserved(name);
    const isRunning = await runs(machine, "^cat - /dev/null");
    assert.ok(wasReserved || !isRunning, "the service is free while the command runs");
    return !isRunning;
  });

  return async () => {
    await untilFree(name);
    assert.not.ok(await runs(machine, "^cat - /dev/null"));
    assert.is(await saved("fixed", name), `${ending}\n`);
  };
}

// A leader that has not yet seen the command waits a minute for its killed client. The first tests run meanwhile.
await expect("stop", "orphan");
const expectOrphanSaved = await endCommand("orphan", "SIGKILL");

test("exec and run take the options of Compose, and leave the owner of the data", async () => {
  await repairs.expectOverrides("exec", "store");
  await repairs.expectOverrides("run", "vault");
  assert.is(await output("run", "-u", "root", "store", "sh", "-c", "id -u; stat -c%U ."), "0\nnobody\n");
  await refused(/nosuch does not exist/, "exec", "-u", "nosuch", "store", "true");
});

test("cp copies into and out of a running service", async () => {
  await repairs.expectRoundTrip("vault:/var/lib/vault", "running");
  await refused(/no such file/, "cp", "vault:/var/lib/vault/missing", repairs.scratch());
});

test("run repairs a crashing service, which then starts", async () => {
  const machine = await home("store.service");
  await machine.exec("touch", "/var/lib/store/broken");

  await waitUntil(
    60_000,
    "it crashes",
    async () => (await machine.exec("cat", "/var/lib/store/starts")).length > 2,
  );

  await output(
    "run",
    "store",
    "sh",
    "-ec",
    "cp starts before; sleep 5; cmp starts before; rm broken; echo 1 >fixed",
  );

  await waitUntil(60_000, "it runs", async () => (await call(["exec", "store", "true"])).code === 0);
  assert.is(await saved("fixed"), "1\n");
});

test("cp works on a stopped service, and reads its backup", async () => {
  await expect("stop", "vault");
  await succeed("cp", write("a[1]$b", "text"), "vault:/var/lib/vault");
  assert.is(await read("--from", "latest", "vault:/var/lib/vault/a[1]$b"), "text\n");

  await refused(/specify a path in/, "cp", "--from", "latest", "vault:/etc/passwd", repairs.scratch());
  await refused(/no such snapshot/, "cp", "--from", "00000000", "vault:/", repairs.scratch());
  await expect("destroy", "vault");
});

test("SIGKILL ends the command, and its writes are replicated", async () => {
  await expectOrphanSaved();
  await expect("destroy", "orphan");
});

test("a stopped service neither starts nor moves during a command, which outlasts the leader", async () => {
  await expect("stop", "store");
  const { child, ended, machine } = await hold("store", "echo 2 >fixed");
  await setLeading(cluster, await cluster.leader(), false);
  await waitUntil(60_000, "why names the command", () => repairs.isReserved("store"));
  for (const verb of ["start", "restart", "move"]) await refused(/cannot start or move/, verb, "store");
  await refused(/cannot start or move/, "run", "store", "true");
  assert.match(await machine.exec("sh", "-c", "! systemctl start store 2>&1"), "Assertion failed");

  child.stdin.end();
  const { code, stderr } = await ended;
  assert.equal({ code, stderr }, { code: 0, stderr: "" });
  assert.is(await saved("fixed"), "2\n");
  assert.not.ok(await runs(machine, "echo >>starts"));
});

for (const ending of ["SIGINT", "stop"] as const) {
  test(`${ending} ends the command, and its writes are replicated`, async () => {
    const expectSaved = await endCommand("store", ending);
    await expectSaved();
  });
}

test("a command finds the data after a move of the stopped service, and the next move keeps its writes", async () => {
  const { name } = await home("store.service");
  await expect("move", "store");

  await output("run", "store", "sh", "-ec", "test -s starts; echo moved >fixed");
  await expect("move", "store", name);
  assert.is(await output("run", "store", "cat", "fixed"), "moved\n");
});

test("a partition kills the command before the failover, and its last writes can be read afterwards", async () => {
  const { machine } = await hold("store", "trap '' TERM HUP");
  machine.partition();
  await machine.exec("sh", "-c", "echo lost >/var/lib/store/late");

  await waitUntil(
    120_000,
    "the service has left",
    async () => (await home("store.service").catch(() => machine)) !== machine,
  );

  assert.not.ok(await runs(machine, "^cat - /dev/null"));
  await expect("start", "store");
  assert.is(await output("exec", "store", "cat", "fixed"), "moved\n");

  await commands.heal(machine);
  const all = `${repairs.scratch()}/all`;
  await succeed("cp", "--from", `${machine.name}:/var/lib/flotilla-pool/store.service`, "store:/", all);
  assert.is(readFileSync(`${all}/late`, "utf8"), "lost\n");
  await commands.expectNothingLeft();
});

test.run();
