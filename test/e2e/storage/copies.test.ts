import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene } from "../fixtures/scene.ts";

// Copies of a volume on real machines, over SSH. The driver is a stand-in: it prints what the test has written.

const scene = await openScene(import.meta.url);
const { rig, expect, write } = scene;
const said = `${rig.storage.directory}/copies`;

const volume = async () =>
  (await scene.client().call("GET /v1/volumes")).volumes.find(({ name }) => name === "db");

const untilShown = (what: string, copies: string) =>
  waitUntil(
    40_000,
    what,
    async () => (await expect("list-volumes", "--no-legend", "--fields=copies")).trim() === copies,
  );

const told = async () => {
  const { events } = await scene.client().call("GET /v1/events");
  return events.filter(({ kind }) => kind === "copies").map(({ message }) => message);
};

test.before(async () => {
  mkdirSync(`${rig.storage.directory}/export`);
  writeFileSync(said, "m1 whole\nm2 whole\n");

  write(
    "standin",
    "#!/bin/bash",
    '[ "$1" = copies ] || exit 4',
    "[ -e /srv/nas/hang ] && exec sleep 1000",
    "cat /srv/nas/copies",
  );

  const mount = ["[Mount]", "What=nas:/export", "Type=nfs", "[X-Flotilla]", "Access=shared"];
  const file = write(
    "mnt-db.mount",
    ...mount,
    "Driver=standin",
    "Volume=db",
    "File=standin",
    "DriverTimeout=2",
  );
  await expect("load", file);
});

test("they are shown, and each change is told", async () => {
  await untilShown("all are whole", "2/2");
  writeFileSync(said, `m1 whole\n${rig.machines[1]?.address} away 3 entries\n`);
  await untilShown("one is away", "1/2 away");

  const [copy] = (await volume())?.copies?.each ?? [];
  assert.is(copy?.machine?.id, rig.machines[1]?.machineId);
  assert.equal(copy?.left, { amount: 3, unit: "entries" });
  assert.ok(
    (await told()).some((line) => /the replica on \S+ is offline: 1 of 2 replicas in sync/.test(line)),
  );
});

test("nonsense and a driver that hangs are clear states, and harm nothing", async () => {
  writeFileSync(said, "Segmentation fault\n");
  await untilShown("it is not understood", "unknown");
  assert.is((await volume())?.copies?.problem?.code, "driver-nonsense");

  writeFileSync(`${rig.storage.directory}/hang`, "");
  await waitUntil(
    40_000,
    "it is known to hang",
    async () => (await volume())?.copies?.problem?.code === "driver-timeout",
  );

  const machines = (await scene.client().machines()).machines;
  assert.ok(machines.every(({ status }) => status === "ready"));

  for (const machine of rig.machines) {
    assert.is((await machine.exec("bash", "-c", "pgrep -fc 'sleep 100[0]' || true")).trim(), "0", "killed");
  }
});

test("and they are known again", async () => {
  rmSync(`${rig.storage.directory}/hang`);
  writeFileSync(said, "m1 whole\nm2 whole\n");
  await untilShown("all are whole", "2/2");
  assert.is((await told()).at(-1), "volume db: 2 of 2 replicas in sync");
});

test.run();
