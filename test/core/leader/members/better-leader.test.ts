import "../../../features.ts";
import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { betterLeader } from "../../../../src/core/leader/reachability.ts";

const machines = fc.uniqueArray(fc.constantFrom("m1", "m2", "m3", "m4"));

const views = fc
  .dictionary(fc.constantFrom("a", "b", "c", "d"), machines)
  .map((rows) => new Map(Object.entries(rows).map(([member, reached]) => [member, new Set(reached)])));

const countIn = (reached: ReadonlyMap<string, ReadonlySet<string>>, member: string) =>
  reached.get(member)?.size ?? 0;

test("leadership goes only to a member that reaches strictly more, and to none that another outdoes", async () => {
  await fc.assert(
    fc.property(views, (reached) => {
      const to = betterLeader("a", reached);
      const most = Math.max(0, ...[...reached.keys()].map((member) => countIn(reached, member)));
      assert.is(to === undefined, countIn(reached, "a") === most);
      if (to !== undefined) assert.is(countIn(reached, to), most);
    }),
  );
});

test("it stays where it went while everybody reaches what they reach", async () => {
  await fc.assert(
    fc.property(views, (reached) => {
      const to = betterLeader("a", reached);
      if (to !== undefined) assert.is(betterLeader(to, reached), undefined);
    }),
  );
});

test("everybody who knows the same chooses the same", async () => {
  await fc.assert(
    fc.property(views, (reached) => {
      assert.is(betterLeader("a", new Map([...reached].reverse())), betterLeader("a", reached));
    }),
  );
});

test.run();
