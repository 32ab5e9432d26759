import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { refusals } from "../../../src/core/schedule/constraint.ts";
import { createView, type View } from "../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { planRebalance, type Relocation } from "../../../src/features/maintenance/decisions/rebalance.ts";
import { machine, testCluster } from "../../core/cluster/state.ts";

interface Spec {
  readonly home: number;
  readonly options: string;
  /** With another unit that goes where it goes. */
  readonly isPair?: boolean;
}

/** Units that are placed where they are told, whatever the scheduler would have done. */
function situation(zones: readonly string[], specs: readonly Spec[]) {
  const machines = zones.map((zone, i) => machine(`m${i}`, { metadata: { zone } }));
  const cluster = testCluster(...machines);
  for (const [i, { home, options, isPair }] of specs.entries()) {
    const texts = { [`web@${i}.service`]: `[Service]\nExecStart=/bin/web\n${options}` };
    if (isPair) {
      texts[`log@${i}.service`] = `[Service]\nExecStart=/bin/log\n[X-Fleet]\nMachineOf=web@${i}.service`;
    }

    cluster.submit(texts, "launched");
    const id = `m${home % zones.length}`;
    const units = Object.keys(texts).map((unit) => ({ unit, exclusive: false, resources: [] }));
    cluster.do({ kind: "place", machine: id, bootId: `boot-of-${id}`, units, reason: "test" });
  }

  return { cluster, view: createView(cluster.state, parseUnit) };
}

const always = () => true;

/** The whole plan, and in how many pieces it was made; `between` is called after each of them. */
function planned(view: View, max: number, canMove: (machine: { id: string }) => boolean, between = () => {}) {
  const work = planRebalance(view, max, canMove);
  for (let pieces = 1; ; pieces++) {
    const { done, value } = work.next();
    if (done) return { plan: value, pieces };
    between();
  }
}

const planOf = (...args: Parameters<typeof planned>): Relocation[] => planned(...args).plan;

function relocate({ state, update }: View, units: readonly string[], to: string): void {
  for (const unit of units) {
    state.placements.set(unit, { ...state.placements.get(unit)!, machine: to, bootId: `boot-of-${to}` });
  }

  update(units);
}

const spec = fc.record({
  home: fc.nat(4),
  isPair: fc.boolean(),
  options: fc.constantFrom(
    "",
    "[X-Flotilla]\nSpreadBy=zone\n",
    "[X-Flotilla]\nMaxPerMachine=2\n",
    "[X-Fleet]\nMachineID=m0\n",
    "[X-Fleet]\nMachineMetadata=zone=a\n",
    "[X-Fleet]\nConflicts=web@1*.service\n",
  ),
});

const zones = fc.array(fc.constantFrom("a", "b"), { minLength: 1, maxLength: 5 });

test("every move is allowed when its turn comes and strictly improves; nothing moves twice; then it is at rest", async () => {
  await fc.assert(
    fc.property(zones, fc.array(spec, { maxLength: 14 }), (zones, specs) => {
      const { cluster, view } = situation(zones, specs);
      const moved = new Set<string>();
      let before = costOf(zones, view);

      for (const { units, from, to } of planOf(view, 100, always)) {
        assert.equal(refusals(view, units, cluster.state.machines.get(to)!), []);

        for (const unit of units) {
          assert.not.ok(moved.has(unit));
          moved.add(unit);
          assert.is(cluster.state.placements.get(unit)?.machine, from);
        }

        relocate(view, units, to);
        const after = costOf(zones, view);
        assert.ok(compareCosts(after, before) < 0, `${before} ${after}`);
        before = after;
      }
    }),
  );
});

test("it is the plan that comes of trying every move of every group, and taking the best one each time", async () => {
  await fc.assert(
    fc.property(zones, fc.array(spec, { maxLength: 10 }), (zones, specs) => {
      const { view } = situation(zones, specs);
      const plan = planOf(view, 100, always).map(({ units, to }) => `${units} ${to}`);
      assert.equal(plan, triedOut(zones, view));
    }),
  );
});

function triedOut(zones: readonly string[], view: View): string[] {
  const moved: string[] = [];
  const { placements, machines } = view.state;
  for (;;) {
    const before = costOf(zones, view);
    const groups = [...placements.keys()].sort().filter((unit) => view.catalog.group(unit)[0] === unit);
    const moves = groups.flatMap((unit) => {
      const units = view.catalog.group(unit);
      const from = placements.get(unit)!.machine;
      if (moved.some((move) => move.startsWith(`${units} `))) return [];

      return [...machines.values()].flatMap((to) => {
        if (to.id === from || refusals(view, units, to).length > 0) return [];

        relocate(view, units, to.id);
        const cost = costOf(zones, view);
        relocate(view, units, from);
        return compareCosts(cost, before) < 0 ? [{ units, to: to.id, cost }] : [];
      });
    });

    // Of equal ones the first stays first: by unit, then by machine.
    const [best] = moves.sort((a, b) => compareCosts(a.cost, b.cost));
    if (!best) return moved;

    relocate(view, best.units, best.to);
    moved.push(`${best.units} ${best.to}`);
  }
}

const compareCosts = (a: readonly [number, number], b: readonly [number, number]): number =>
  a[0] - b[0] || a[1] - b[1];

function costOf(zones: readonly string[], view: View): [number, number] {
  const square = (values: readonly number[]) => values.reduce((sum, n) => sum + n * n, 0);
  const isSpread = [...view.state.units.keys()].some((unit) => view.catalog.get(unit)?.flotilla.spreadBy);

  const inZone = [...new Set(zones)].map((zone) =>
    zones.reduce(
      (sum, one, i) => sum + (one === zone ? view.tally.instances("web@.service", `m${i}`) : 0),
      0,
    ),
  );

  const byMachine = (template: string) =>
    square(zones.map((_, i) => view.tally.instances(template, `m${i}`)));

  const spread = (isSpread ? square(inZone) : byMachine("web@.service")) + byMachine("log@.service");
  return [spread, square(zones.map((_, i) => view.placedOn(`m${i}`).size))];
}

test("single units move as few times as it takes", async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(3), { maxLength: 20 }), fc.integer({ min: 1, max: 4 }), (homes, count) => {
      const specs = homes.map((home) => ({ home, options: "" }));
      const { view } = situation(Array(count).fill("a"), specs);
      const loads = Array.from({ length: count }, (_, i) => view.placedOn(`m${i}`).size).sort(
        (a, b) => b - a,
      );

      const [least, more] = [Math.floor(homes.length / count), homes.length % count];
      const needed = loads.reduce((sum, load, i) => sum + Math.max(0, load - least - (i < more ? 1 : 0)), 0);
      assert.is(planOf(view, 100, always).length, needed);
    }),
  );
});

test("it is bounded, says why, and leaves machines alone that cannot be reached", () => {
  const specs = Array.from({ length: 6 }, () => ({ home: 0, options: "" }));
  const { view } = situation(["a", "a"], specs);
  const plan = planOf(view, 2, always);
  assert.is(plan.length, 2);
  assert.match(plan[0]?.reason ?? "", /^\S+ has 6 units and \S+ has 0$/);
  assert.equal(
    planOf(view, 9, ({ id }) => id === "m0"),
    [],
  );

  const spread = situation(["a", "b"], Array(3).fill({ home: 0, options: "[X-Flotilla]\nSpreadBy=zone\n" }));
  assert.match(
    planOf(spread.view, 9, always)[0]?.reason ?? "",
    "instances of web@.service: 3 in zone=a, 0 in zone=b",
  );
});

test("what happens to the cluster between two pieces changes nothing of the plan, and the plan nothing of the cluster", () => {
  const specs = Array.from({ length: 8 }, (_, i) => ({ home: i % 2, options: "", isPair: i % 3 === 0 }));
  const zones = ["a", "b", "a", "b"];
  const undisturbed = planOf(situation(zones, specs).view, 9, always);
  assert.ok(undisturbed.length > 2);

  const { cluster, view } = situation(zones, specs);
  let next = 0;

  const disturb = () => {
    const name = `web@${next++ % specs.length}.service`;
    cluster.submit({ [name]: `[Service]\nExecStart=/bin/${next}\n[X-Fleet]\nMachineID=m0\n` }, "launched");
    cluster.do({ kind: "suspect", machine: `m${next % 4}`, reason: "silence" });
    view.update([name]);
  };

  assert.equal(planOf(view, 9, always, disturb), undisturbed);
  assert.is(view.catalog.get("web@0.service")?.text, cluster.state.units.get("web@0.service")?.text);
  assert.is(view.placedOn("m2").size, 0);
});

test("few moves are looked at for each that is planned, and one that is refused is looked at once", () => {
  const [units, machines] = [120, 12];

  const piecesFor = (options: string) => {
    const specs = Array.from({ length: units }, (_, i) => ({ home: i % 6, options }));
    return planned(situation(Array(machines).fill("a"), specs).view, 10, always);
  };

  const free = piecesFor("");
  assert.is(free.plan.length, 10);

  // Each unit is read twice; then there is a piece for each group and move, and some for the moves that are tried.
  assert.ok(free.pieces < units * (2 + 10) + 10 * machines, `${free.pieces} pieces`);
  const tied = piecesFor("[X-Fleet]\nMachineMetadata=zone=b\n");
  assert.equal(tied.plan, []);
  assert.ok(tied.pieces > units * (machines / 2), "each refusal is a piece of its own");
});

test.run();
