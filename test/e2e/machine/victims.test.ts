// The kernel is the reference for earlyoom. One machine with its own kernel and 1 GB runs out of memory in several ways, first
// without earlyoom and then with it, and must lose the same programs.

import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { EARLYOOM_DROP_IN } from "../../../src/features/memory/setup/earlyoom.ts";
import { skipFileIf } from "../../needs.ts";
import { installLeak, writeFile } from "../../tools/bench/leaks/leak.ts";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { buildRepository } from "../../tools/rig/image.ts";
import { openRig, rigAvailable } from "../../tools/rig/rig.ts";
import { until } from "../../tools/story/telling.ts";
import { postgresqlPackages } from "../fixtures/postgresql.ts";

const LIMIT_MS = 90_000;
const LOADS = ["sorts", "save", "workers", "tmpfs"];

skipFileIf(rigAvailable());

const repository = await buildRepository("trixie", ["earlyoom"]);
const rig = await openRig({
  name: "test-victims",
  machines: 1,
  diskGb: 8,
  releases: ["trixie"],
  kernels: ["own"],
  hasNode: true,
  packages: postgresqlPackages,
});

test.after(() => rig.down());

const [machine] = rig.machines;
const sh = async (script: string) => (await machine.exec("sh", "-ec", script)).trim();
const show = (unit: string, property: string) => sh(`systemctl show -P ${property} ${unit}`);

const fillMemory = readFileSync(new URL("../fixtures/fill-memory.sh", import.meta.url), "utf8");
await writeFile(machine, "/root/fill-memory.sh", fillMemory);
await installLeak(machine);

cpSync(repository, `${machine.directory}/seen/packages`, { recursive: true });
await sh(`cp -r /run/rig/packages /srv
  rm -f /etc/apt/sources.list.d/*
  echo 'deb [trusted=yes] file:/srv/packages ./' >/etc/apt/sources.list`);

const cluster = await bootstrapCluster(rig, undefined, {}, "earlyoom = false\n[lease]\nttl_ms = 9000\n");
const clusterFile = `${rig.directory}/operator/cluster.toml`;

const bystander = `${rig.directory}/bystander.service`;
writeFileSync(bystander, "[Service]\nExecStart=sleep infinity\n[X-Flotilla]\nExclusive=yes\n");
await cluster.expect("start", bystander);
const bystanderPid = await show("bystander", "MainPID");

/** The names of the programs that each killer has chosen since the previous call. */
async function newVictims() {
  const journal = await sh("journalctl --sync; journalctl -ocat --cursor-file=/run/cursor");
  const names = (line: RegExp) => [...new Set([...journal.matchAll(line)].map(([, name]) => name))].sort();

  console.log(journal.match(/^.*(Killed|to) process.*$/gm)?.join("\n") ?? "nothing was killed");
  return {
    kernel: names(/Killed process \d+ \((.*?)\) /g),
    earlyoom: names(/^sending SIG\w+ to process \d+ uid \d+ "(.*?)"/gm),
  };
}

async function victimsOf(load: string) {
  // Polling would add processes to a machine that has no room for them.
  const done = `${machine.directory}/seen/done`;
  writeFileSync(done, "");

  await sh(`systemd-run --collect --unit=load -pOOMPolicy=continue -pKillSignal=KILL \\
    -pExecStopPost='sh -c "rm -f /dev/shm/ballast; echo >>/run/rig/done"' bash /root/fill-memory.sh ${load}`);

  try {
    await until(`the load ${load} ends`, async () => readFileSync(done).length > 0, LIMIT_MS);
  } catch (cause) {
    throw new Error(await sh("journalctl -n 30; free; ps axo rss,args; systemctl stop load"), { cause });
  }

  return newVictims();
}

const restartEarlyoomWith = async (setting: string) => {
  await writeFile(machine, "/run/systemd/system/earlyoom.service.d/test.conf", `[Service]\n${setting}`);
  await sh("systemctl daemon-reload; systemctl restart earlyoom");
};

const victimsOfKernel = new Map<string, string[]>();

for (const load of LOADS) {
  test(`the kernel ends the load: ${load}`, async () => {
    const { kernel, earlyoom } = await victimsOf(load);
    assert.ok(kernel.length > 0, await sh("journalctl -n 20 -u load"));
    assert.equal(earlyoom, []);

    victimsOfKernel.set(load, kernel);
  });
}

test("bootstrap installs earlyoom, and replaces the drop-in of an earlier release", async () => {
  await writeFile(machine, EARLYOOM_DROP_IN, "[Service]\nExecStart=\nExecStart=earlyoom --avoid postgres");
  writeFileSync(
    clusterFile,
    readFileSync(clusterFile, "utf8").replace("earlyoom = false", "earlyoom = true"),
  );

  assert.match(await cluster.expect("bootstrap", clusterFile, "--json"), "install the packages earlyoom");
  assert.not.match(await sh("pgrep -ax earlyoom"), "postgres");
});

for (const load of LOADS) {
  test(`earlyoom kills the same programs, before the kernel does: ${load}`, async () => {
    assert.equal(await victimsOf(load), { kernel: [], earlyoom: victimsOfKernel.get(load) });
  });
}

test("it does so with hidepid", async () => {
  // A sandboxed service may get a /proc of its own, which this setting mounts with the same option.
  await sh("mount -o remount,hidepid=2 /proc");
  await restartEarlyoomWith("ProtectProc=invisible");

  assert.equal(await victimsOf("workers"), { kernel: [], earlyoom: victimsOfKernel.get("workers") });
});

test("its limit does not grow with added memory", async () => {
  // This kernel cannot plug memory in, so the service reads a file instead.
  const setMemory = (totalMb: number, availableMb: number) => {
    const sizes = { MemTotal: totalMb, MemAvailable: availableMb, AnonPages: totalMb - availableMb };
    const lines = Object.entries({ ...sizes, SwapTotal: 0, SwapFree: 0 }).map(
      ([name, megabytes]) => `${name}: ${String(megabytes * 1024).padStart(9)} kB`,
    );
    return sh(`echo '${lines.join("\n")}' 1<>/run/meminfo`);
  };

  await setMemory(1_000, 700);
  await restartEarlyoomWith("BindReadOnlyPaths=/run/meminfo:/proc/meminfo");

  await setMemory(8_000, 7_700);
  await until("earlyoom restarts", async () => (await show("earlyoom", "NRestarts")) === "1", LIMIT_MS);

  // earlyoom looks at least once a second.
  await setMemory(8_000, 300);
  await sleep(5_000);

  assert.equal(await newVictims(), { kernel: [], earlyoom: [] });
  assert.is(await show("earlyoom", "ActiveState"), "active");
  assert.is(await show("earlyoom", "NRestarts"), "1");
});

test("the shell that renews the lease is protected, but not the other commands of its connection", async () => {
  const scoreOf = (pattern: string) => sh(`cat /proc/$(pgrep -of '${pattern}')/oom_score_adj`);

  assert.is(await scoreOf("^bash -c G=/etc/flotilla"), "-900");
  assert.is(await scoreOf("^/usr/lib/openssh/sftp-server"), "0");
  assert.is(await show("bystander", "MainPID"), bystanderPid);
});

test.run();
