import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { draftOf, type InPieces } from "../../../src/core/schedule/draft.ts";
import { simulateLoss } from "../../../src/features/readiness/decisions/loss.ts";
import { leading } from "../../core/leader/leading.ts";

/** All of the work at once. */
function finish<T>(work: InPieces<T>): T {
  for (;;) {
    const { done, value } = work.next();
    if (done) return value;
  }
}

const machines = ["m1", "m2", "m3", "m4"];

const options = fc.constantFrom(
  "",
  "[X-Flotilla]\nExclusive=yes\n",
  "[X-Flotilla]\nExclusive=yes\nMemory=2G\n",
  "[X-Flotilla]\nMemory=3G\n",
  "[X-Flotilla]\nMaxPerMachine=1\n",
  "[X-Fleet]\nMachineID=m1\n",
  "[X-Fleet]\nConflicts=web@*.service\n",
  "[X-Fleet]\nConflicts=web@1.service\n",
  "[Unit]\nRequires=web@0.service\n",
  "[X-Fleet]\nMachineOf=web@2.service\n",
  "[X-Fleet]\nReplaces=web@3.service\n",
  "[X-Flotilla]\nSticky=yes\nExclusive=yes\n",
  "[Unit]\nRequiresMountsFor=/mnt/data\n",
);

const mount = "[Mount]\nWhat=/dev/sdb\nWhere=/mnt/data\n";

test("what is foretold of a loss is what then happens", async () => {
  let moved = 0;
  let left = 0;

  const scene = fc.record({
    units: fc.array(options, { minLength: 1, maxLength: 12 }),
    lost: fc.constantFrom(...machines),
    lostBefore: fc.option(fc.constantFrom(...machines)),
  });

  const property = fc.property(scene, async ({ units, lost, lostBefore }) => {
    const cluster = await leading(...machines);
    for (const { link } of Object.values(cluster.machines)) {
      Object.defineProperty(link, "reading", {
        get: () => ({ machineCs: 0, receivedAtMs: cluster.clock.now() }),
      });
    }

    // As with Raft, nothing is agreed on while the placer still decides.
    const { propose } = cluster.consensus;
    cluster.consensus.propose = async (data) => propose(await data);

    const capacity = { memoryBytes: 5 * 2 ** 30, cpus: 4 };
    for (const machine of machines) {
      await cluster.leader.propose({ kind: "capacity", machine, bootId: `boot-of-${machine}`, capacity });
    }

    await cluster.start({ "mnt-data.mount": mount });
    for (const [i, text] of units.entries()) {
      await cluster.start({ [`web@${i}.service`]: `[Service]\nExecStart=/bin/web\n${text}` }).catch(() => {});
    }

    await cluster.pass(5_000);
    if (lostBefore !== null && lostBefore !== lost) {
      cluster.cutOff(lostBefore);
      await cluster.pass(15_000);
    }

    const draft = finish(draftOf(cluster.leader.view));
    const before = JSON.stringify([...draft.view.state.placements]);
    const foretold = machines.map((id) => finish(simulateLoss(cluster.leader.situation(), draft, id, false)));

    assert.is(
      JSON.stringify([...draft.view.state.placements].sort()),
      JSON.stringify(JSON.parse(before).sort()),
    );

    const loss = foretold[machines.indexOf(lost)]!;
    cluster.cutOff(lost);
    await cluster.pass(loss.takeoverMs - 300);
    for (const { units } of loss.groups) for (const unit of units) assert.is(cluster.home(unit), lost);
    await cluster.pass(600);

    for (const { units, to } of loss.groups) {
      if (to !== undefined) for (const unit of units) assert.is.not(cluster.home(unit), lost);
    }

    await cluster.pass(10_000);
    for (const { units, to } of loss.groups) {
      const homes = new Set(units.map((unit) => cluster.home(unit)));
      if (to === undefined) left++;
      else moved++;

      if (to === undefined) assert.ok(homes.has(undefined) || homes.has(lost), `${units}: ${[...homes]}`);
      else assert.equal([...homes], [to], `${units}`);
    }

    cluster.leader.end();
  });

  await fc.assert(property, { seed: 7, numRuns: 40, includeErrorInReport: true });
  assert.ok(moved > 20 && left > 5, `${moved} moved, ${left} left`);
});

test.run();
