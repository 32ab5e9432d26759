import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Visit } from "../../tools/demo/counter.ts";
import { observe } from "../../tools/demo/observing.ts";
import { unitFile } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene, stateOf } from "../fixtures/scene.ts";

// Planned moves of services whose data do not come along by themselves, or whose mount does not come away.

const scene = await openScene(import.meta.url);
const { rig, expect } = scene;
const service = "app-redis.service";
const data = "/var/lib/app-redis-data";

test("a redis on its machine's own disk loses no acknowledged write while it is moved to and fro", async () => {
  await expect("lease", "--ttl=10000"); // It outlives a busy host.
  const directory = `${rig.directory}/units`;
  writeFileSync(`${directory}/restic.env`, "RESTIC_PASSWORD=moving\n", { mode: 0o600 });

  const where = ["--set", `directory=${data}`, "--set", `repository=${rig.storage.mountPoint}/backups`];

  const render = (template: string, ...sets: string[]) =>
    expect("render", template, ...sets, "-o", directory);

  await render(
    "redis.service",
    "--set=password=none",
    "--set",
    "mount=/var/lib",
    "--set",
    "local=yes",
    "--set",
    "restore=yes",
  );
  await render("restore.service", ...where);
  await render("backup.service", ...where);
  await render("backup.timer", "--set", "every_s=5");

  const file = (name: string) => `${directory}/app-redis${name}`;
  await expect("submit", file("-restore.service"));
  await expect("load", file(".service"), file("-backup.service"));
  await expect("backup", "init", service);
  await expect("start", service, file("-backup.timer"));

  const visits: Visit[] = [];
  const addresses = rig.machines.map(({ address }) => address);
  const machines = rig.machines.map(({ machineId }) => machineId);
  const find = { by: "knocking", addresses } as const;
  const observer = observe({ find, machines, dataDirectory: data }, (visit) => visits.push(visit));

  const toAndFro = async () => {
    await waitUntil(10_000, "redis answers", () => visits.length > 10);
    const home = await scene.home(service);
    const other = rig.machines.find(({ name }) => name !== home.name) ?? home;

    for (let count = 0; count < 3; count++) {
      for (const to of [other, home]) {
        const seen = visits.length;
        await expect("move", service, to.address);
        assert.equal(await scene.whereActive(service), [to.name]);
        await waitUntil(10_000, `it answers on ${to.name}`, () => visits.length > seen + 10);
      }
    }
  };

  // Its process would outlive a test that fails.
  const { overlaps, outageMs, writers } = await toAndFro().then(observer.stop, async (error) => {
    await observer.stop();
    throw error;
  });

  const lost = visits.filter(({ value }, n) => value <= (visits[n - 1]?.value ?? 0));
  assert.equal(lost, [], "an acknowledged write is gone");
  assert.is(overlaps, 0);
  assert.ok(writers >= 2, `${writers} writers were seen`);

  console.log(`# ${visits.length} writes, the longest without an answer ${outageMs} ms`);
  await expect("destroy", "app-redis*");
});

test("a mount that a shell uses: redis runs again where it was, and the shell is named", async () => {
  const mount = readFileSync(unitFile("mnt-data.mount"), "utf8").replace(/\[X-Fleet\][^[]*/, "");
  await expect("start", scene.write("mnt-data.mount", mount), unitFile(service));

  const home = await scene.home(service);
  await home.exec("systemd-run", "--unit=visitor", "sh", "-c", "cd /mnt/data; exec sleep 1000");

  const { stderr } = await scene.refused("move", service);
  assert.match(stderr, /\/mnt\/data is in use by sleep \(pid \d+, user root\)/);
  assert.equal(await scene.whereActive(service), [home.name]);

  await home.exec("systemctl", "stop", "visitor");
  await expect("move", service);
  assert.not.ok((await scene.whereActive("mnt-data.mount")).includes(home.name));
});

test("a global unit that is destroyed has stopped where somebody reaches it, and the other machine is named", async () => {
  const stops = "ExecStop=/bin/sleep 2";
  const lines = ["[Service]", "ExecStart=/bin/sleep infinity", stops, "[X-Fleet]", "Global=true"];
  await expect("start", scene.write("agent.service", ...lines));

  const all = rig.machines.map(({ name }) => name);
  assert.equal(await scene.whereActive("agent.service"), all);

  const leader = (await scene.client().call("GET /v1/members")).members.find(({ role }) => role === "leader");
  const lost = rig.machines.findLast(({ address }) => !leader?.address.startsWith(`${address}:`))!;
  lost.partition();

  const { stderr } = await scene.ctl(["destroy", "agent.service"]);
  assert.match(stderr, "is unreachable; agent.service will be stopped there");
  assert.match(stderr, lost.address);

  const rest = rig.machines.filter(({ name }) => name !== lost.name);
  for (const machine of rest) assert.is(await stateOf(machine, "agent.service"), "inactive");
  lost.heal();
  await scene.untilWhole();

  await waitUntil(10_000, "it has stopped there, too", async () => {
    return (await stateOf(lost, "agent.service")) === "inactive";
  });
});

test.run();
