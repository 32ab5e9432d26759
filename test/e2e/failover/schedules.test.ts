// Units run when their files say: in the order of After=, and once for each date of a timer.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene } from "../fixtures/scene.ts";

const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 10000\n");
const { rig, expect, write } = scene;
const LIMIT_MS = 120_000;

test("units keep their order in apply, start, a release, a move and a failover", async () => {
  const sets = [1, 2, 3, 4, 5];
  const log = `${rig.storage.directory}/order`;
  const directory = `${rig.directory}/units/ordered`;
  const names = sets.flatMap((set) => [..."abc"].map((letter) => `${letter}${set}`));
  const lines = () => readFileSync(log, "utf8").split("\n").filter(Boolean);

  // The later a unit has to start, the sooner it would be ready.
  const writeAll = (revision) => {
    for (const name of names) {
      const [letter, set] = name;
      const [order, seconds] = {
        a: [`After=b${set}.service`, 0],
        b: ["", 0.5],
        c: [`Before=b${set}.service`, 1],
      }[letter];

      write(
        `ordered/${name}.service`,
        `[Unit]\n${order}\n[Service]\nExecStartPre=/bin/sh -c 'sleep ${seconds}; echo ${name} >>/srv/nas/order'`,
        `ExecStart=/bin/sleep ${revision}d`,
        name === "a1" ? "" : "[X-Fleet]\nMachineOf=a1.service",
        letter === "c" && set % 2 === 0 ? "[X-Flotilla]\nExclusive=yes" : "",
      );
    }
  };

  const expectOrder = async (what, action) => {
    writeFileSync(log, "");
    await action();
    await waitUntil(LIMIT_MS, `all start in ${what}`, () => lines().length >= names.length);

    const orders = sets.map((set) =>
      lines()
        .flatMap(([letter, of]) => (of === `${set}` ? letter : []))
        .join(""),
    );
    assert.equal(
      orders,
      sets.map(() => "cba"),
      what,
    );
  };

  mkdirSync(directory);
  writeAll(1);
  await expectOrder("apply", () => expect("apply", directory));
  await expect("stop", ...names);
  await expectOrder("start", () => expect("start", ...names));
  writeAll(2);
  await expectOrder("a release", () => expect("apply", directory));
  await expectOrder("a move", () => expect("move", "a1"));

  const home = await scene.home("a1.service");
  await expectOrder("a failover", () => home.vanish());
  await home.boot();
  await scene.untilWhole();
  await expect("destroy", ...names);
});

test("a persistent timer runs once for each date, across moves and a failover", async () => {
  const runs = `${rig.storage.directory}/runs`;
  const count = () => (existsSync(runs) ? readFileSync(runs, "utf8").split("\n").length - 1 : 0);
  const date = (ms: number) => `OnCalendar=${new Date(ms).toISOString().slice(0, 19).replace("T", " ")} UTC`;

  const schedule = (...dates: number[]) =>
    write("job.timer", "[Timer]", ...dates.map(date), "AccuracySec=100ms", "Persistent=true");

  await expect(
    "submit",
    write("job.service", "[Service]", "Type=oneshot", "ExecStart=/bin/sh -c 'echo %H >>/srv/nas/runs'"),
  );
  await expect("start", schedule(Date.now() + 86_400_000));

  const first = await scene.home("job.timer");
  await expect("move", "job.timer");

  const dates = [Date.now() + 10_000];
  await expect("start", "--replace", schedule(...dates, Date.now() + 86_400_000));

  await waitUntil(LIMIT_MS, "the job runs", () => count() === 1);
  await expect("move", "job.timer", first.name);

  // The second date passes after the lease has ended, while no machine takes the timer.
  const others = rig.machines.filter((machine) => machine !== first);
  for (const { name } of others) await expect("machine", "drain", name);
  dates.push(Date.now() + 45_000);
  await expect("start", "--replace", schedule(...dates));

  await first.vanish();
  await waitUntil(LIMIT_MS, "the date has passed", () => Date.now() > dates[1]);
  for (const { name } of others) await expect("machine", "undrain", name);
  await waitUntil(LIMIT_MS, "the job catches up", () => count() >= 2);
  await first.boot();
  await scene.untilWhole();
  await expect("move", "job.timer", first.name);
  await expect("destroy", "job.timer", "job.service");
  assert.is(count(), 2);
  assert.not.match(readFileSync(runs, "utf8"), first.name);
});

test("a date runs once during a partition", async () => {
  const runs = `${rig.storage.directory}/ticks`;
  const lines = () => (existsSync(runs) ? readFileSync(runs, "utf8").split("\n").filter(Boolean) : []);
  const command = "ExecStart=/bin/sh -c 'echo $$(($$(date +%%s) / 5)) %H >>/srv/nas/ticks'";

  await expect("submit", write("tick.service", "[Service]", "Type=oneshot", command));

  const timer = (more = "") =>
    write("tick.timer", "[Timer]", "OnCalendar=*:*:0/5", "AccuracySec=100ms", "Persistent=true", more);
  await expect("start", timer("[X-Flotilla]\nExclusive=no"));

  // It comes under the lease while it runs, as after an upgrade. The copy on a lost machine postpones that until the release has
  // ended; otherwise the two would race, and the release could restart the timer twice.
  const former = await scene.home("tick.timer");
  await former.vanish();
  await waitUntil(LIMIT_MS, "it fails over", () => lines().some((line) => !line.endsWith(former.name)));
  await expect("start", "--replace", timer());

  const home = await scene.home("tick.timer");
  const starts = async () => (await home.exec("journalctl", "-u", "tick.timer")).match(/Started/g).length;
  const hasGate = async () =>
    (await home.exec("find", "/run/flotilla", "-name", "tick.timer")).includes("placed");

  const startsBefore = await starts();
  assert.not.ok(await hasGate());
  await former.boot();
  await scene.untilWhole();
  await waitUntil(LIMIT_MS, "it has a gate", hasGate);
  assert.is(await starts(), startsBefore);
  writeFileSync(runs, "");

  home.partition();
  try {
    const elsewhere = () => lines().filter((line) => !line.endsWith(home.name));
    await waitUntil(LIMIT_MS, "it runs on another machine", () => elsewhere().length >= 3);
  } finally {
    home.heal();
  }

  await scene.untilWhole();
  await expect("destroy", "tick.timer", "tick.service");
  assert.is(new Set(lines().map((line) => line.split(" ")[0])).size, lines().length, lines().join("\n"));
});

test.run();
