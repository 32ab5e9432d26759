import { test } from "uvu";
import * as assert from "uvu/assert";
import { textOf, viewUnit } from "../../../src/api/views/unit.ts";
import {
  cachedUnitView,
  unitNames,
  unitsText,
  withText,
  writeUnits,
} from "../../../src/api/views/unit-cache.ts";
import { leading } from "../../core/leader/leading.ts";
import { finish } from "../../finish.ts";
import { createRandomCourse } from "../random-course.ts";

/** Small steps in time: whatever changes shows between two of them. */
const STEP_MS = 20;

async function adventure(seed: number) {
  const cluster = await leading("m1", "m2", "m3");
  const { leader, pass } = cluster;
  const { units, next, random } = createRandomCourse(cluster, seed);
  let kept = 0;

  const compare = (after: string) => {
    const names = [...new Set([...leader.view.state.units.keys(), ...leader.view.state.placements.keys()])];
    assert.equal(unitNames(leader), names.sort(), after);

    for (const name of units) {
      const fresh = viewUnit(leader, name);
      const seen = cachedUnitView(leader, name);
      assert.equal(seen, fresh, `${name} after ${after}, seed ${seed}`);
      if (seen && cachedUnitView(leader, name) === seen) kept++;
    }

    for (const form of [undefined, withText]) {
      const fresh = names.map((name) => ({
        ...viewUnit(leader, name),
        ...(form ? textOf(leader.view, name) : {}),
      }));

      const list = finish(writeUnits(leader, form));
      const written = JSON.parse(list.toString());
      assert.equal(written.units, JSON.parse(JSON.stringify(fresh)), `the list after ${after}, seed ${seed}`);
      assert.is(finish(unitsText(leader, names, form)), list.toString());
      assert.ok(finish(writeUnits(leader, form)) === list, "it is made once for all who read now");
    }
  };

  for (let n = 0; n < 50; n++) {
    const what = next();
    const long = random(8) === 0 ? 300 : 12;
    for (let part = 0; part < long; part++) {
      compare(what);
      await pass(STEP_MS);
    }
  }

  leader.end();
  return kept;
}

for (const seed of [1, 2, 3, 4]) {
  test(`what is kept of units is what there is, whatever happens (${seed})`, async () => {
    assert.ok((await adventure(seed)) > 100);
  });
}

test.run();
