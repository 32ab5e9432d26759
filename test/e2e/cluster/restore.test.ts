import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createClient } from "../../../src/api/client/client.ts";
import type { RestoredMachine } from "../../../src/api/contract/machine.ts";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { createWriterWatch } from "../../tools/demo/writers.ts";
import { flotillactl, unitFile } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { start } from "../../tools/rig/run-client.ts";
import { openScene, startOf } from "../fixtures/scene.ts";

// A snapshot of a cluster that lives on is restored into another one, whose only member is on the host. Whatever both
// of them do, redis never has two writers.

const scene = await openScene(import.meta.url);
const { rig, expect, whereActive } = scene;
const writers = createWriterWatch(`${rig.storage.directory}/data/app-redis-data`);
const looking = setInterval(writers.look, 25);
const directory = mkdtempSync(join(tmpdir(), "flotilla-restore-"));
const snapshot = join(directory, "rig.snapshot");
const configuration = join(directory, "flotillad.toml");
const socket = join(directory, "api.sock");
const flotillad = fileURLToPath(new URL("../../../bin/flotillad", import.meta.url));
let member: ChildProcess | undefined;

test.after(() => {
  clearInterval(looking);
  member?.kill("SIGKILL");
  rmSync(directory, { recursive: true });
});

test.after.each(() => assert.is(writers.overlaps(), 0, "two processes wrote redis's data"));

const redis = "app-redis.service";
const worker = "app-hellodb@1.service";
const SETTLE_MS_MAX = 40_000;

/** flotillactl of the new cluster. */
const restored = (...args: string[]) => start(flotillactl, [`--endpoint=unix://${socket}`, ...args]);

async function standings(): Promise<Record<string, RestoredMachine["standing"]>> {
  const { stdout } = await restored("restore", "status", "--json");
  const rows = JSON.parse(stdout) as { ip: string; standing: RestoredMachine["standing"] }[];
  return Object.fromEntries(rows.map(({ ip, standing }) => [nameAt(ip), standing]));
}

const nameAt = (ip: string): string => rig.machines.find(({ address }) => address === ip)?.name ?? ip;

async function startMember(): Promise<void> {
  member = spawn(process.execPath, [flotillad, "--config", configuration], { stdio: "ignore" });
  await waitUntil(SETTLE_MS_MAX, "the new member serves", async () => {
    return existsSync(socket) && (await restored("version", "--server")).exitCode === 0;
  });
}

async function stopMember(): Promise<void> {
  const ended = member && once(member, "exit");
  member?.kill("SIGTERM");
  await ended;
}

test("a member whose log is damaged says so, and is replaced by hand", async () => {
  await expect("lease", "--ttl=6000"); // A busy host must not end leases here.
  await expect("load", unitFile("mnt-data.mount"));
  await expect("submit", unitFile("app-hellodb@.service"));
  await expect("start", unitFile(redis), worker);

  const [m1, , m3] = rig.machines as [Machine, Machine, Machine];
  if ((await scene.leader()).name === m3.name) await expect("member", "transfer", m1.name);

  const inside = (script: string) => m3.exec("sh", "-ec", script);
  await inside(
    "systemctl stop flotillad; printf xxxx | dd of=/var/lib/flotilla/log bs=1 seek=40 conv=notrunc 2>&1",
  );

  const broken = await inside("node /opt/flotilla/current/dist/flotillad.js 2>&1 || true");
  assert.match(broken, "the disk lost data: remove this member from the cluster and add it again");

  await inside("rm -r /var/lib/flotilla/log /var/lib/flotilla/identity.json");
  await expect("member", "remove", "--keep-keys", m3.name);

  const id = (await inside("node /opt/flotilla/current/dist/flotillad.js identify")).trim();
  await expect("member", "add", id, `${m3.address}:7400`);

  await inside("systemctl start flotillad");

  const isVoter = async () =>
    (await scene.client().call("GET /v1/members")).members.some((each) => each.id === id && each.isVoter);

  await waitUntil(SETTLE_MS_MAX, "the new member has its vote", isVoter);
  await scene.untilWhole();
});

test("restored beside the living cluster: it shows what it finds, and starts nothing", async () => {
  await expect("snapshot", "save", snapshot);
  const shown = JSON.parse(await expect("snapshot", "show", snapshot, "--json"));
  assert.is(shown.units.find(({ unit }: { unit: string }) => unit === redis).exclusive, true);

  writeFileSync(
    configuration,
    `data_dir = "${directory}/data"\nsocket = "${socket}"\nssh_key = "${rig.keyFile}"\nclock_ppm = 500\n`,
  );

  const found = await start(flotillad, ["--config", configuration, "found", "--restore", snapshot]);
  assert.is(found.exitCode, 0, found.stderr);

  await startMember();
  const { stdout, stderr } = await restored("restore", "status", "--full");
  assert.match(stderr, "Exclusive units cannot start until 3 more machines are adopted or confirmed dead");

  const home = await scene.home(redis);
  const line = stdout.split("\n").find((each) => each.includes(home.address)) ?? "";
  assert.match(line, /waiting.*app-redis\.service/);
  assert.match(line, shown.cluster);

  const listed = await restored("list-machines");
  assert.match(listed.stderr, /is waiting: .*waiting to be adopted/);

  await sleep(systemClock, 2_000);
  assert.equal(await whereActive(redis), [home.name]);
});

test("one machine is adopted: the old cluster loses it, the new one waits for the others", async () => {
  const home = await scene.home(redis);
  const { exitCode, stderr } = await restored("machine", "adopt", home.address);
  assert.is(exitCode, 0, stderr);

  await waitUntil(SETTLE_MS_MAX, "it is adopted", async () => (await standings())[home.name] === "adopted");
  const via = rig.machines.find(({ name }) => name !== home.name);

  await waitUntil(SETTLE_MS_MAX, "the old cluster has redis elsewhere", async () => {
    const where = await whereActive(redis);
    return where.length === 1 && where[0] !== home.name;
  });

  const { stderr: old } = await scene.ctl(["list-machines"], via);
  assert.match(old, /is lost: .*belongs to another cluster/);

  const client = createClient({ endpoint: { kind: "unix", path: socket }, clock: systemClock });
  const [waiting] = (await client.units({ names: [redis] })).units;
  assert.match(waiting?.pending ?? "", "machines not yet adopted or confirmed dead: 2");
  assert.match(waiting?.reasons[0]?.message ?? "", "flotillactl machine adopt");
});

test("a reboot does not give an adopted machine back", async () => {
  const adopted = Object.entries(await standings()).find(([, standing]) => standing === "adopted");
  const machine = rig.machines.find(({ name }) => name === adopted?.[0]) as Machine;
  await stopMember(); // So that nobody but the old cluster wants it.
  await machine.kill();
  await machine.boot();
  await sleep(systemClock, 6_000);
  assert.is(await machine.exec("sh", "-c", "cat /run/flotilla/epoch 2>/dev/null || true"), "");
  await startMember();
});

test("all are adopted: redis runs once, under the new cluster, with what the old one wrote", async () => {
  const { exitCode, stderr } = await restored("machine", "adopt", "--all");
  assert.is(exitCode, 0, stderr);

  await waitUntil(SETTLE_MS_MAX, "all are adopted", async () =>
    Object.values(await standings()).every((standing) => standing === "adopted"),
  );

  await waitUntil(SETTLE_MS_MAX, "redis runs", async () => (await whereActive(redis)).length === 1);
  await waitUntil(SETTLE_MS_MAX, "the new cluster lists redis as active", async () =>
    /app-redis\.service\s+active/.test((await restored("list-units", "--fields=unit,active")).stdout),
  );
});

test("the only member is stopped for longer than a lease: nothing restarts", async () => {
  const [name] = await whereActive(redis);
  const home = rig.machines.find((each) => each.name === name) as Machine;
  await sleep(systemClock, 2_000); // Until the guards know the lease.

  const before = await startOf(home, redis);
  await stopMember();
  await sleep(systemClock, 9_000);
  assert.is(await startOf(home, redis), before);

  await startMember();
  await sleep(systemClock, 3_000);
  assert.is(await startOf(home, redis), before);
});

test("the check for two writers saw redis before and after a failover", () => {
  assert.ok(writers.seen() >= 2, `${writers.seen()} writers were seen`);
});

test.run();
