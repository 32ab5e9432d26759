import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { command } from "../../tools/rig/command.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { answersAt, hasAddress, watchAddress } from "../fixtures/address-watch.ts";
import { allowSlowStops, openScene, stateOf } from "../fixtures/scene.ts";

// An address that follows its service: whoever is outside the cluster finds the service there, wherever it runs.

const scene = await openScene(import.meta.url);
await allowSlowStops(scene);
const { rig, expect, write } = scene;
const subnet = rig.machines[0]?.address.replace(/\d+$/, "");
const floating = `${subnet}200`;
const PORT = 6400;
const LIMIT_MS = 15_000;
const watch = watchAddress(rig.machines, floating);
test.after(watch.stop);
test.after.each(() => assert.is(watch.counts.overlaps, 0, "two machines had the address"));

/** Only an address that the machine has can be bound: so it is there first. */
const listening = (name: string, address: string, ...more: string[]) =>
  write(
    `${name}.service`,
    "[Service]",
    `ExecStart=/usr/bin/redis-server --bind ${address} --port ${PORT} --protected-mode no --save "" --dir /tmp`,
    "[X-Flotilla]",
    `Address=${address}/24`,
    ...more,
  );

const answers = (address: string) => answersAt(address, PORT);

const untilAnswers = (address = floating) =>
  waitUntil(LIMIT_MS, `${address} answers`, () => answers(address));

const ownerOf = (address: string) => rig.machines.find((machine) => hasAddress(machine, address));

/** Waits until another machine has the address and answers there. */
async function untilElsewhere(than: Machine): Promise<Machine> {
  await waitUntil(LIMIT_MS, "another machine has the address", () => {
    const owner = ownerOf(floating);
    return owner !== undefined && owner !== than;
  });

  await untilAnswers();
  return ownerOf(floating) as Machine;
}

test("a service answers at its address, from its first moment", async () => {
  await expect("start", listening("app", floating));
  assert.ok(await answers(floating));
  assert.is((await scene.home("app.service")).name, ownerOf(floating)?.name);
});

test("it moves with the service", async () => {
  const before = await scene.home("app.service");
  await expect("move", "app.service");

  const after = await untilElsewhere(before);
  assert.is((await scene.home("app.service")).name, after.name);
});

test("a check for duplicates that is interrupted leaves no route", async () => {
  const script = `script=/run/flotilla-files/flotilla-address@${floating}.service/address.sh
    sleep() { kill -KILL $$; }; export -f sleep
    bash $script set $0 24; ip route show $0 | wc -l
    bash $script drop $0 24; ip route show $0 | wc -l`;
  assert.is(await ownerOf(floating)?.exec("bash", "-c", script, `${subnet}201`), "1\n0\n");
});

test("whoever configures the network anew does not take it away", async () => {
  const home = await scene.home("app.service");
  await home.exec("networkctl", "reconfigure", "host0");

  const journal = ["journalctl", "--output=cat", "--unit", `flotilla-address@${floating}.service`];
  const wasTaken = async () => (await home.exec(...journal)).includes("disappeared from host0");
  await waitUntil(LIMIT_MS, "it was taken away", wasTaken);
  await untilAnswers();
  assert.is(await stateOf(home, "app.service"), "active");
});

test("new contents may give it another length", async () => {
  const file = listening("app", floating);
  const text = readFileSync(file, "utf8");
  const boot = (await scene.home("app.service")).bootId();

  for (const length of ["/32", "/24"]) {
    writeFileSync(file, text.replace("/24", length));
    await expect("start", "--replace", "--timeout=15", file);

    const home = await scene.home("app.service");
    const shown = await home.exec("ip", "-o", "addr", "show", "to", floating);
    assert.equal(shown.match(/\/\d+/g), [length]);
    assert.is(home.bootId(), boot);
  }
});

test("after ifdown and ifup it does not take the place of the machine's own address", async () => {
  // A second card that networkd does not manage: the kernel's default then removes all addresses of a network with the first.
  const [own, ip] = ["203.0.113.1", "203.0.113.50"];
  const [home] = rig.machines as [Machine];
  const shell = (script: string) => home.exec("sh", "-ec", script);

  await shell(`ip link add second type veth peer name other; ip link set other up; ip link set second up
    for card in all second; do echo 0 >/proc/sys/net/ipv4/conf/$card/promote_secondaries; done`);

  for (const card of ["", "second"]) {
    await shell(`ip addr replace ${own}/24 dev second`);
    const lines = ["[X-Flotilla]", `Address=${ip}/24 ${card}`, "[X-Fleet]", `MachineID=${home.machineId}`];
    await expect("start", write("second.service", "[Service]", "ExecStart=/bin/sleep infinity", ...lines));

    await shell(`sleep 1.5; ip addr flush dev second; sleep 0.5; ip addr add ${own}/24 dev second`);
    await waitUntil(LIMIT_MS, "it is set again", () => hasAddress(home, ip));

    const way = await shell("ip route get 203.0.113.9");
    await expect("destroy", "second.service");

    await waitUntil(LIMIT_MS, "it is gone", () => !hasAddress(home, ip));
    assert.ok(hasAddress(home, own), "the machine keeps its own address");
    if (card === "") assert.match(way, `src ${own} `);
  }
});

test("a machine that is cut off gives it up before another one has it", async () => {
  const home = await scene.home("app.service");
  const boot = home.bootId();
  home.partition();
  await untilElsewhere(home);
  assert.is(home.bootId(), boot, "the fence did it without a reboot");

  home.heal();
  await scene.untilWhole();
});

test("it survives a power cut", async () => {
  const home = await scene.home("app.service");
  await home.vanish();
  await untilElsewhere(home);
  await home.boot();
  await scene.untilWhole();
});

test("an address that another host has is left to it, until that host is gone", async () => {
  const taken = `${subnet}201`;
  const bridge = /dev (\S+)/.exec(command("ip", "route", "get", rig.machines[0]?.address ?? ""))?.[1] ?? "";
  command("ip", "addr", "add", `${taken}/24`, "dev", bridge);

  const { stderr } = await scene.refused("start", listening("late", taken));
  assert.match(stderr, `${taken} is already in use by the host`);
  assert.is(ownerOf(taken), undefined);

  command("ip", "addr", "del", `${taken}/24`, "dev", bridge);
  await untilAnswers(taken);
  assert.ok(ownerOf(taken));
});

test("an IPv6 address goes with its service, too, on the card that the unit names", async () => {
  const ip = "2001:db8:9::50";
  await expect(
    "start",
    write(
      "six.service",
      "[Service]",
      "ExecStart=/bin/sleep infinity",
      "[X-Flotilla]",
      `Address=${ip}/64 host0`,
    ),
  );

  const has = async (machine: Machine) =>
    (await machine.exec("ip", "-o", "addr", "show", "to", ip)).includes("host0");

  const before = await scene.home("six.service");
  assert.ok(await has(before));
  await expect("move", "six.service");
  assert.ok(await has(await scene.home("six.service")));
  assert.not(await has(before));
});

test("it goes with its service, and is nobody's afterwards", async () => {
  await expect("destroy", "app.service", "late.service", "six.service");
  const isEmpty = async () => (await scene.client().units()).units.length === 0;
  await waitUntil(LIMIT_MS, "no unit is left, nor a part of one", isEmpty);
  assert.is(ownerOf(floating), undefined);
  assert.ok(watch.counts.seen > 0);
});

test.run();
