import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { hasAddress, watchAddress } from "../fixtures/address-watch.ts";
import { allowSlowStops, openScene, startOf, stateOf } from "../fixtures/scene.ts";

// FailoverDelay= and maintenance: services that keep running when their lease cannot be renewed.

const scene = await openScene(import.meta.url);
await allowSlowStops(scene);
const { rig, expect, write } = scene;
const floating = `${rig.machines[0]?.address.replace(/\d+$/, "")}200`;
const LIMIT_MS = 60_000;
const watch = watchAddress(rig.machines, floating);
test.after(watch.stop);
test.after.each(() => assert.is(watch.counts.overlaps, 0, "two machines had the address"));

const service = (name: string, ...lines: string[]) =>
  write(`${name}.service`, "[Service]", "ExecStart=/bin/sleep infinity", "[X-Flotilla]", ...lines);

const database = (delay: string) =>
  service("db", `FailoverDelay=${delay}`, `Address=${floating}/24`, "[Unit]", "RequiresMountsFor=/mnt/db");

const processOf = async (unit: string) => startOf(await scene.home(unit), unit);

const isActiveElsewhere = async (unit: string, than: string) =>
  (await scene.whereActive(unit)).some((name) => name !== than);

const onMembers = (verb: string) =>
  Promise.all(rig.machines.map((machine) => machine.exec("systemctl", verb, "flotillad")));

test("a delayed service outlasts a partition in which its neighbour fails over", async () => {
  const mount = write("mnt-db.mount", "[Mount]", "What=tmpfs", "Where=/mnt/db", "Type=tmpfs");
  await expect("start", mount, database("1min"), service("fast", "Exclusive=yes"));

  const home = await scene.home("db.service");
  await expect("move", "fast.service", home.machineId);
  assert.match(await expect("ready"), /FailoverDelay= makes db\.service.* wait about (6|7)\d s/);

  const before = await processOf("db.service");

  home.partition();
  await waitUntil(LIMIT_MS, "the neighbour has failed over", () =>
    isActiveElsewhere("fast.service", home.name),
  );

  assert.not.match(await stateOf(home, "fast.service"), /^active/);
  assert.match(await expect("why", "db.service"), "(FailoverDelay=60s)");

  home.heal();
  await scene.untilWhole();
  assert.is(await processOf("db.service"), before);
  assert.is(await stateOf(home, "mnt-db.mount"), "active");
  assert.ok(hasAddress(home, floating));
});

test("nothing stops during a maintenance, even without any member", async () => {
  assert.match(await expect("maintenance", "on", "--for=10min"), "3 of 3 machines have confirmed it");
  assert.match(await expect("cluster", "status"), "Maintenance is on until");

  const before = await processOf("fast.service");
  await onMembers("stop");

  // Longer than the lease of 10 s that a leader grants when it stops.
  await sleep(13_000);
  await onMembers("start");
  await scene.untilWhole();
  assert.is(await processOf("fast.service"), before);
});

test("a machine that misses the end of a maintenance keeps its units", async () => {
  const home = await scene.home("fast.service");
  const before = await processOf("fast.service");
  home.partition();
  assert.match(await expect("maintenance", "off"), new RegExp(`${home.name}.* has not confirmed the end`));

  await sleep(3_000);
  assert.equal(await scene.whereActive("fast.service"), [home.name]);

  home.heal();
  await scene.untilWhole();

  await waitUntil(
    LIMIT_MS,
    "it has confirmed the end",
    async () => (await expect("maintenance", "status")) === "Maintenance is off\n",
  );

  assert.is(await processOf("fast.service"), before);
});

test("a changed delay restarts the group in place, and the group fails over after it", async () => {
  const home = await scene.home("db.service");
  const boot = home.bootId();
  await expect("start", "--replace", database("2s"));
  assert.is((await scene.home("db.service")).name, home.name);

  home.partition();
  await waitUntil(LIMIT_MS, "it has failed over", () => isActiveElsewhere("db.service", home.name));
  assert.is(await stateOf(home, "mnt-db.mount"), "inactive");
  assert.is(home.bootId(), boot, "the fence needed no reboot");
});

test.run();
