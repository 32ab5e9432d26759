import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { schedule } from "../../../src/core/schedule/schedule.ts";
import { createView } from "../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { machine, testCluster } from "../cluster/state.ts";

/** Places what can be placed, one after the other. */
function placeAll(units: Readonly<Record<string, string>>, zones: readonly (string | undefined)[]) {
  const machines = zones.map((zone, i) => machine(`m${i}`, { metadata: zone === undefined ? {} : { zone } }));
  const cluster = testCluster(...machines);
  cluster.submit(units, "launched");

  const view = createView(cluster.state, parseUnit);
  for (const name of Object.keys(units)) {
    const choice = schedule(view, name);
    if (choice.kind !== "place") continue;

    assert.ok(cluster.do(choice.decision).ok);
    view.update([name]);
  }

  return { view, cluster };
}

const instances = (count: number, options: string) =>
  Object.fromEntries(
    Array.from({ length: count }, (_, i) => [
      `web@${i}.service`,
      `[Service]\nExecStart=/bin/web\n[X-Flotilla]\n${options}`,
    ]),
  );

const zone = fc.constantFrom("a", "b", "c", undefined);

test("instances are spread over the values of a key, differing by one at most", async () => {
  await fc.assert(
    fc.property(fc.array(zone, { minLength: 1, maxLength: 7 }), fc.nat(20), (zones, count) => {
      const { view } = placeAll(instances(count, "SpreadBy=zone\n"), zones);

      const at = (value: string | undefined) =>
        zones.reduce((sum, zone, i) => sum + (zone === value ? view.placedOn(`m${i}`).size : 0), 0);

      const counts = [...new Set(zones)].map(at);
      assert.ok(Math.max(...counts) - Math.min(...counts) <= 1, counts.join());
      assert.is(
        counts.reduce((sum, n) => sum + n, 0),
        count,
      );
    }),
  );
});

test("without SpreadBy=, instances are spread over the machines, however loaded these are", async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(3), { maxLength: 9 }), fc.nat(12), (homes, count) => {
      const others = homes.map((home, i) => [`other${i}.service`, `[X-Fleet]\nMachineID=m${home}\n`]);
      const { view } = placeAll(
        { ...Object.fromEntries(others), ...instances(count, "") },
        Array(4).fill("a"),
      );

      const counts = [0, 1, 2, 3].map((i) => view.tally.instances("web@.service", `m${i}`));
      assert.ok(Math.max(...counts) - Math.min(...counts) <= 1, counts.join());
    }),
  );
});

test("no machine gets more instances than they allow, and as many as they allow are placed", async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 5 }), fc.nat(20), fc.integer({ min: 1, max: 4 }), (m, n, max) => {
      const { view, cluster } = placeAll(instances(n, `MaxPerMachine=${max}\n`), Array(m).fill("a"));
      for (const id of cluster.state.machines.keys()) assert.ok(view.placedOn(id).size <= max);
      assert.is(cluster.state.placements.size, Math.min(n, m * max));
    }),
  );
});

test("a placement looks at what it touches, however many instances there are", () => {
  const stepsOf = (count: number): number => {
    const options = "MaxPerMachine=1000\nSpreadBy=zone\nMemory=\n";
    const { view, cluster } = placeAll(instances(count, options), ["a", "b", "c"]);
    assert.is(cluster.state.placements.size, count);

    cluster.submit(instances(count + 1, options), "launched");
    view.update([`web@${count}.service`]);

    let steps = 0;

    /** The same, and each element that is taken from it counts. */
    const counted = <All extends Iterable<unknown>>(all: All): All => {
      const walk = function* (elements: Iterable<unknown>) {
        for (const element of elements) {
          steps++;
          yield element;
        }
      };

      const walks: readonly unknown[] = [Symbol.iterator, "keys", "values", "entries"];

      const get = (_: object, key: string | symbol) => {
        const value = Reflect.get(all, key, all);
        if (typeof value !== "function") return value;
        return walks.includes(key) ? () => walk(value.call(all)) : value.bind(all);
      };

      return new Proxy(all, { get });
    };

    const { state, placedOn } = view;
    const [units, placements] = [counted(state.units), counted(state.placements)];
    const watched = { ...view, state: { ...state, units, placements } };
    Object.assign(watched, { placedOn: (id: string) => counted(placedOn(id)) });
    assert.is(schedule(watched, `web@${count}.service`).kind, "place");
    return steps;
  };

  assert.is(stepsOf(300), stepsOf(30));
});

test.run();
