import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { standardLease } from "../../../src/core/lease/tolerance.ts";
import { openReader } from "../../tools/docs/reader.ts";
import { blackOut } from "../../tools/rig/machine.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { poolPackages } from "../fixtures/pool.ts";

const rig = await openTestRig(import.meta.url, { machines: 3, packages: poolPackages });
const reader = await openReader(rig);
const run = (text: string, more = {}) => reader.run({ at: "distant machines", text, ...more });
const shape = (link) => Promise.all(rig.machines.map((machine) => machine.link.shape(link)));
const init = "flotillactl init 192.0.2.11 192.0.2.12 192.0.2.13 --max-data-loss 5min --yes";

const onAll = (script: string) =>
  Promise.all(rig.machines.map((machine) => machine.exec("sh", "-c", script)));

test("init and bootstrap name a network that drops full-sized packets", async () => {
  // The operator's own connections use small packets.
  await onAll(`ip route add ${rig.hostAddress} dev host0 mtu 1300 advmss 1260`);
  await shape({ mtu: 1400 });

  const expect = "packets of 1500 bytes .* do not arrive";
  await run(`mkdir narrow; cd narrow; ${init}`, { expect });
  await run("cd narrow; flotillactl bootstrap cluster.toml --dry-run", { expect });
});

test("init measures the round trip, and finds a project in a subdirectory", async () => {
  await shape({ roundTripMs: 300 });
  const output = await run(`mkdir -p far/shop; cd far; touch shop/compose.yaml; ${init}; cat cluster.toml`);
  assert.match(output, /apply shop\n.*"podman".*ttl_ms = \d\d000\n/s);
  assert.not.match(output, "do not arrive");
});

test("a large submission at 20 Mbit/s causes no election", async () => {
  await shape({});
  await run(`${init}; sed -i '/^pool =/d' cluster.toml; flotillactl bootstrap cluster.toml`);

  for (let n = 0; n < 16; n++) {
    writeFileSync(`${reader.home}/${n}.txt`, randomBytes(115_000).toString("hex"));
    writeFileSync(
      `${reader.home}/large${n}.service`,
      `[Service]\nExecStart=/bin/true\n[X-Flotilla]\nFile=${n}.txt\n`,
    );
  }

  const elections = () => onAll("journalctl -u flotillad -o cat | sed -n '/became leader/p'");
  const before = await elections();
  await shape({ roundTripMs: 30, megabits: 20, queueMs: 600 });
  await run("flotillactl submit large*.service");
  assert.equal(await elections(), before);
});

test("cluster status names a longer lease after a needless fence", async () => {
  await shape({});
  writeFileSync(
    `${reader.home}/one.service`,
    "[Service]\nExecStart=/bin/sleep 1d\n[X-Flotilla]\nExclusive=yes\n",
  );

  await run("flotillactl start one.service");
  await Promise.all([
    blackOut(rig.machines, 12),
    run("sleep 1; flotillactl cluster status || true", { expect: "has not answered yet" }),
  ]);

  await run("flotillactl cluster status", { until: "although it had not failed.*ttl_ms = \\d\\d000" });
});

test("a leader whose link loses full-sized packets is replaced, and fences no healthy machine", async () => {
  const leader = async () => {
    const terms = (
      await onAll("journalctl -u flotillad -o cat | sed -n 's/^became leader in term //p' | tail -n 1")
    ).map(Number);
    return rig.machines[terms.indexOf(Math.max(...terms))];
  };

  await run("flotillactl list-machines --no-legend --fields status", { until: "^ready\\s+ready\\s+ready" });
  await run("flotillactl list-units", { until: "one.service.*running" });

  const former = await leader();
  const pids = async () => (await onAll("systemctl show -P MainPID one")).map(Number);
  if ((await pids())[rig.machines.indexOf(former)] > 0) await run("flotillactl move one");

  const before = await pids();
  assert.is(before.filter(Boolean).length, 1);

  former.link.shape({ mtu: 1400 });

  // The leader sends a script to the service's machine.
  await former.exec("systemd-run", "flotillactl", "ready");
  await waitUntil(60_000, "another member leads", async () => (await leader()) !== former);
  await sleep(2 * standardLease.ttlMs);
  assert.equal(await pids(), before);
});

test.run();
