import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { hasBtrfs } from "../fixtures/local-disks.ts";
import { bootstrapWithPool, poolPackages } from "../fixtures/pool.ts";

// What the cluster says about lost writes, against the files that are really there.

skipFileIf(hasBtrfs() ? undefined : "this kernel has no btrfs");
const rig = await openTestRig(import.meta.url, { machines: 3, packages: poolPackages });

// A smaller pool writes its cache back at once.
const cluster = await bootstrapWithPool(rig, "2G", "[lease]\nttl_ms = 9000\n");
const unit = "uploads.service";
const directory = "/var/lib/uploads";
const LIMIT_MS = 120_000;

const othersThan = (home: Machine): Machine[] => rig.machines.filter((machine) => machine !== home);

const upload = (machine: Machine, name: string): Promise<string> =>
  machine.exec("sh", "-ec", `for n in $(seq 29); do echo $n >${directory}/${name}$n; done`);

async function count(machine: Machine, name: string, path = directory): Promise<number> {
  return (await machine.exec("find", path, "-name", `${name}*`, "-size", "+0", "-printf", ".")).length;
}

async function expectOutput(args: string[], pattern: RegExp, via?: Machine): Promise<string> {
  let output = "";
  await waitUntil(LIMIT_MS, `${args.join(" ")} matches ${pattern}`, async () => {
    await sleep(2_000);
    const { stdout, stderr, code } = await cluster.ctl(args, via);
    output = `${stdout}${stderr}exit ${code}`;
    return pattern.test(output);
  }).catch((error) => assert.unreachable(`${error.message}\n${output}`));

  return output;
}

async function runningOn(machines: readonly Machine[]): Promise<Machine> {
  let host: Machine | undefined;
  await waitUntil(LIMIT_MS, "the service runs", async () => {
    await sleep(1_000);
    for (const machine of machines) {
      if (/^active/.test(await machine.exec("systemctl", "show", "-P", "ActiveState", unit))) host = machine;
    }

    return host !== undefined;
  });

  return host!;
}

/** Replicates some changes, and returns the service's machine. */
async function replicated(): Promise<Machine> {
  const home = await runningOn(rig.machines);
  await upload(home, "saved");
  await expectOutput(["backup", "run", unit], /exit 0$/);

  await upload(home, "saved");
  await cluster.expect("backup", "run", unit);
  return home;
}

test.before(async () => {
  const file = `${rig.directory}/${unit}`;
  const options = `Data=${directory}\nDataStandby=yes\nDataInterval=1h\nFailoverDelay=0`;
  writeFileSync(file, `[Service]\nExecStart=/bin/sleep infinity\n[X-Flotilla]\n${options}\n`);
  await cluster.expect("start", file);
});

test("uploads that a power cut has dropped are not reported as harmless", async () => {
  const home = await replicated();
  await upload(home, "unsynced");
  await home.kill();
  assert.is(await count(await runningOn(othersThan(home)), "unsynced"), 0);

  await home.boot();
  assert.is(await count(home, "unsynced", "/var/lib/flotilla-pool"), 0, "the cut has dropped nothing");
  await expectOutput(["cluster", "status"], /may have lost up to .* are equal .* unsynced writes/);
});

test("after a clean shutdown, the count is exact", async () => {
  const home = await replicated();
  await upload(home, "isolated");
  home.partition();
  await runningOn(othersThan(home));
  await home.powerOff();
  home.heal();
  await home.boot();
  await expectOutput(["cluster", "status"], /lost changes to 29 files/);
});

test("after a power cut of all machines, the service waits for its own, and the outage is no loss", async () => {
  const home = await replicated();
  await upload(home, "synced");
  await home.exec("sync", "-f", directory);
  await Promise.all(rig.machines.map((machine) => machine.kill()));

  const outageS = 45;
  await sleep(outageS * 1_000);
  await Promise.all(othersThan(home).map((machine) => machine.boot()));

  const reason = await expectOutput(["why", unit], /waits 150 s[\s\S]*accept-loss/);
  assert.ok(Number(/the last ([\d.]+) s/.exec(reason)?.[1]) < outageS, reason);

  await home.boot();
  assert.is(await count(await runningOn(rig.machines), "synced"), 29);
});

test.run();
