import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { diskProblems } from "../../src/api/contract/member-problems.ts";
import { parseClusterFile } from "../../src/bootstrap/cluster-file.ts";
import { memberFiles } from "../../src/bootstrap/member-files.ts";
import { configSchema } from "../../src/daemon/config.ts";
import { createDiskProbe, lastProbeAt } from "../../src/daemon/monitor/monitor.ts";
import { alertOfEvent, announce, conclude } from "../../src/daemon/monitor/notifications.ts";
import { parseToml } from "../../src/util/toml.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-"));
const settings = { url: "http://127.0.0.1:9/secret", headers: { Authorization: "Bearer x" } };
test.after(() => rmSync(directory, { recursive: true }));

test("a restore counts as data loss unless it is known to be complete", () => {
  const kindOf = (kind, missingMs) => {
    const history = {
      events: [],
      machines: new Map(),
      stays: new Map([["db", [{ since: 1 }, { since: 2, missingMs }]]]),
    };

    return alertOfEvent(history, { kind, unit: "db", at: 3, message: "" }, { index: 1, place: 0 })?.kind;
  };

  assert.is(kindOf("data-restored", 0), undefined);

  for (const loss of [["data-restored", 900], ["data-restored"], ["data-stale"], ["data-left"]]) {
    assert.is(kindOf(...loss), "data-loss");
  }
});

test("a unit that waits for its machine's planned reboot has not failed over", () => {
  const kindAfter = (proof, ...kinds) => {
    const history = {
      events: kinds.map((kind) => ({ kind, machine: "m1", at: 2 })),
      machines: new Map(),
      stays: new Map([
        ["db", [{ machine: "m1", since: 1, left: { at: 3, awayFrom: 3, proof } }, { since: 4 }]],
      ]),
    };

    return alertOfEvent(history, { kind: "placed", unit: "db", at: 4 }, { index: 1, place: 0 })?.kind;
  };

  assert.is(kindAfter("stopped", "reboot-turn", "draining"), undefined);
  assert.is(kindAfter("stopped", "reboot-turn", "reboot-over", "draining"), "failover");
  assert.is(kindAfter("lease-bound", "reboot-turn"), "failover");
});

test("[webhook] reaches the members in a file that only root reads, and a bad URL is refused", () => {
  const parse = (webhook) =>
    parseClusterFile(
      { name: "harbour", webhook, machine: [{ address: "192.0.2.1", member: true }] },
      "cluster.toml",
    );

  const file = parse(settings);
  const files = memberFiles(file.machines[0], file, {
    cluster: "C",
    credentials: {},
    clockPpm: 1,
    node: "node",
  });

  const { text, mode } = files.find(({ path }) => path.endsWith("flotillad.toml"));
  assert.equal(
    [configSchema.parse(parseToml(text)).webhook, mode],
    [{ ...settings, label: "harbour" }, 0o600],
  );
  assert.throws(() => parse({ url: "hooks" }), /webhook.url.*must be an http/);
});

test("a disk is slow after repeated or hanging syncs, but not after one stall", async () => {
  let [nowMs, syncMs] = [0, 800];
  const probe = createDiskProbe(directory, { now: () => nowMs }, async () => syncMs);

  const isSlow = () =>
    [...diskProblems("m1", probe.report())].some(({ kind }) => kind === "member-disk-slow");

  const results = [];
  for (syncMs of [800, 400, 400, 1, 1, 1]) results.push(await probe.measure().then(isSlow));
  assert.equal(results, [false, false, true, true, true, false]);

  syncMs = new Promise(() => {});
  void probe.measure();
  nowMs += 6_000;
  assert.ok(isSlow());
});

test("a healthy disk is synced at every third measurement, and a slow or failing one at each", async () => {
  let nowMs = 0;
  const syncedAtS = [];

  const probe = createDiskProbe(directory, { now: () => nowMs }, async () => {
    syncedAtS.push(nowMs / 1000);
    if (nowMs === 70_000) throw new Error("read-only file system");
    return nowMs === 30_000 ? 400 : 1;
  });

  for (; nowMs <= 90_000; nowMs += 5_000) await probe.measure();
  assert.equal(syncedAtS, [0, 15, 30, 35, 40, 45, 50, 55, 70, 75, 90]);
});

/** The seconds at which the probe syncs, while another file is synced every 6 s until `untilMs`. */
async function probesBeside(untilMs: number, endMs: number, tookMs = 1): Promise<number[]> {
  let nowMs = 0;
  const syncedAtS = [];
  const otherSync = () => ({ startedMs: Math.min(untilMs, nowMs - (nowMs % 6_000)), tookMs });
  const sync = async () => syncedAtS.push(nowMs / 1000) && 1;
  const probe = createDiskProbe(directory, { now: () => nowMs }, sync, otherSync);

  for (; nowMs <= endMs; nowMs += 5_000) await probe.measure();
  return syncedAtS;
}

test("other syncs replace the probe for five minutes, unless they are slow or end", async () => {
  assert.equal(await probesBeside(Infinity, 600_000), [0, 300, 600]);
  assert.equal(await probesBeside(36_000, 70_000), [0, 50, 65]);
  assert.equal(await probesBeside(Infinity, 15_000, 400), [0, 5, 10, 15]);
});

test("low space is a warning, and a disk that is full or cannot be written is critical", async () => {
  const [good, gone] = [directory, join(directory, "gone")].map((path) =>
    createDiskProbe(path, { now: () => 0, wall: () => 5_000 }),
  );
  await Promise.all([good.measure(), gone.measure()]);

  const disks = [
    ...[1e9, 1e8, 1e6].map((freeBytes) => ({ ...good.report(), freeBytes, sizeBytes: 2e9 })),
    gone.report(),
  ];
  assert.equal(
    disks.map((disk) => [...diskProblems("m1", disk)][0]?.severity),
    [undefined, "warning", "critical", "critical"],
  );

  const large = { ...good.report(), freeBytes: 1e9, sizeBytes: 3e10 };
  assert.is([...diskProblems("m1", large)][0]?.kind, "member-disk-low");
  assert.ok(good.report().sizeBytes >= good.report().freeBytes);
});

test("a member knows after a restart when it last ran", async () => {
  const path = mkdtempSync(join(directory, "member-"));
  assert.is(await lastProbeAt(path), undefined);

  await createDiskProbe(path, { now: () => 0, wall: () => 7_000 }).measure();
  assert.is(await lastProbeAt(path), 7_000);
});

test("the details of a notification are in time order", () => {
  const events = [3, 1, 2].map((id) => ({ id, kind: "failover", at: new Date(id).toISOString() }));
  const incident = { name: "db", since: 0, events, firing: [], held: [], healthyAt: 4 };
  const occasion = { key: "outage/db", wallMs: 5, isOutage: true, units: [] };

  for (const [{ details }] of [announce(incident, events, occasion), conclude(incident, occasion)]) {
    assert.equal(
      details.map(({ id }) => id),
      [1, 2, 3],
    );
  }
});

test.run();
