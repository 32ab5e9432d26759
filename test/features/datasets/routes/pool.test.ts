import { Registry } from "prom-client";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { findProblems } from "../../../../src/api/contract/health.ts";
import { describeProblem } from "../../../../src/api/contract/problem.ts";
import { createHealthMetrics } from "../../../../src/api/routes/metrics.ts";
import { createMachineController } from "../../../../src/core/leader/machines/controller.ts";
import { viewPool } from "../../../../src/features/datasets/routes/pool.ts";
import { parseUsages } from "../../../../src/features/datasets/scripts/pool-usage.ts";
import { type PoolReport, parsePool } from "../../../../src/features/datasets/scripts/storage.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { testCluster } from "../../../core/cluster/state.ts";
import { fakeMachine } from "../../../core/leader/link.ts";
import { testContext } from "../../../core/leader/test-context.ts";
import { machineView } from "../../../page/state.ts";

const MIB = 2 ** 20;

/** What the machine prints for a pool of 10000 MiB whose metadata are stored twice. */
function output({ free = 5000, metadataUsed = 50, dataChunks = 6000, state = "mounted" }) {
  return `${state}
${MIB} 10000 ${free}
Data, single: total=${dataChunks * MIB}, used=0
System, DUP: total=${8 * MIB}, used=16384
Metadata, DUP: total=${256 * MIB}, used=${metadataUsed * MIB}
GlobalReserve, single: total=${16 * MIB}, used=0
`;
}

const clusterWith = (pool: PoolReport | undefined) => ({
  ...{ leader: "m1", members: [], units: [], volumes: [] },
  machines: [{ ...machineView("m1"), name: "m1", pool }],
});

const problemsOf = (text: string) =>
  findProblems(clusterWith(parsePool(text, "")))
    .map((problem) => `${problem.kind} ${problem.severity}: ${describeProblem(problem)}`)
    .join("\n");

test("a pool with room, and a machine without a pool, are no problem", () => {
  assert.is(problemsOf("none\n"), "");
  assert.is(problemsOf(output({ free: 1000 })), "");
  assert.is(problemsOf(output({ metadataUsed: 239 })), "", "unallocated space can become metadata");
});

test("a pool that is short of space for data or for metadata is reported with its remedy", () => {
  assert.match(
    problemsOf(output({ free: 900 })),
    /^pool-low warning: .* m1 is nearly full: 900M of 9.8G free.*bootstrap$/,
  );
  assert.match(problemsOf(output({ free: 31 })), /^pool-full critical: .* is full: 31M of/);

  const allocated = { dataChunks: 9472 };
  assert.match(
    problemsOf(output({ ...allocated, metadataUsed: 200 })),
    /^pool-low .*40M left for metadata; run btrfs balance/,
  );
  assert.match(
    problemsOf(output({ ...allocated, metadataUsed: 238, free: 0 })),
    /^pool-full .*2M left for metadata/,
  );
});

test("a full pool names its largest datasets, with sizes that add up", () => {
  const measured = `dataset shop\nlatest 200 200 /a\nhistory 50 200 /b\ndataset slow\ndata 900 900 /c\nunmeasured
dataset db\ndata 625 320 /d\nlatest 0 320 /e\nset-aside 40 320 /f\ndataset tiny\ndata 1 1 /g\n`;

  const usages = parseUsages(measured.replace(/\d+/g, (mib) => String(Number(mib) * MIB)));
  const pool = { ...parsePool(output({ free: 20 }), ""), sizeBytes: 1000 * MIB };
  assert.match(
    findProblems(clusterWith(viewPool(pool, usages)))[0].detail,
    "20M of 1000M free; used by db 665M (40M set aside, 305M overwritten but not yet freed), shop 250M (250M in snapshots), everything else 65M;",
  );
});

test("a pool that is not mounted, or is read-only, is critical", () => {
  assert.match(problemsOf("unmounted\n"), /^pool-unavailable critical: the pool of m1 is not mounted/);
  assert.match(problemsOf(output({ state: "read-only" })), /^pool-unavailable critical: .* is read-only/);
});

test("incomplete output is an error", () => {
  assert.throws(() => parsePool("mounted\n4096 10 10\n", "btrfs: not found\n"), /btrfs: not found/);
});

test("the metrics have the size, the free space and the problem", async () => {
  const registry = new Registry();
  createHealthMetrics(registry)(clusterWith(parsePool(output({ free: 900 }), "")));

  const text = await registry.metrics();
  assert.match(text, `flotilla_pool_size_bytes{machine="m1"} ${10000 * MIB}`);
  assert.match(text, `flotilla_pool_free_bytes{machine="m1"} ${900 * MIB}`);
  assert.match(text, 'flotilla_problem{kind="pool-low",severity="warning",subject="m1"} 1');
});

test("the leader notices a new pool, and a failed inspection replaces what it knew", async () => {
  const { link } = fakeMachine("m1");
  const timeout = () => Promise.reject(new FlotillaError("timeout", "no answer"));
  const context = testContext(testCluster("m1"), { connect: async () => link });
  const controller = createMachineController("m1", context, { onRenewable: () => {}, onAway: () => {} });

  const seenWith = async (inspectPool: typeof link.inspectPool) => {
    link.inspectPool = inspectPool;
    await context.clock.advance(context.clock.now() + 61_000);
    return controller.pool;
  };

  assert.is(await seenWith(timeout), undefined);
  assert.equal(await seenWith(async () => ({ state: "unmounted" })), { state: "unmounted" });
  assert.equal(await seenWith(timeout), { state: "unknown", error: "no answer" });

  controller.end();
  assert.is(await seenWith(async () => ({ state: "unmounted" })), undefined);
});

test.run();
