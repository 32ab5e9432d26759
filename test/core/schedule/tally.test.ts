import "../../features.ts";
import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createTally } from "../../../src/core/schedule/view.ts";

const units = ["a@1.service", "a@2.service", "b@1.service", "c.service"];

const placing = fc.record({
  unit: fc.constantFrom(...units),
  machine: fc.constantFrom("m1", "m2", undefined),
  memoryBytes: fc.option(fc.nat(100), { nil: undefined }),
});

test("the sums are those of what is placed, in whatever order it came and went", async () => {
  await fc.assert(
    fc.property(fc.array(placing), (placings) => {
      const tally = createTally();
      const now = new Map<string, { machine: string; memoryBytes: number }>();
      for (const { unit, machine, memoryBytes } of placings) {
        tally.set(unit, machine, memoryBytes === undefined ? undefined : { memoryBytes, cpuMilli: 1 });
        const known = memoryBytes ?? now.get(unit)?.memoryBytes ?? 0;
        if (machine === undefined) now.delete(unit);
        else now.set(unit, { machine, memoryBytes: known });
      }

      for (const id of ["m1", "m2"]) {
        const here = [...now].filter(([, { machine }]) => machine === id);
        assert.is(
          tally.reserved(id).memoryBytes,
          here.reduce((sum, [, { memoryBytes }]) => sum + memoryBytes, 0),
        );
        assert.is(tally.instances("a@.service", id), here.filter(([unit]) => unit.startsWith("a@")).length);
      }
    }),
  );
});

test.run();
