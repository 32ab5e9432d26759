import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Desired, loadState, saveState } from "../../../src/core/cluster/state.ts";
import {
  FORMER_CHARACTERS_MAX,
  previousOf,
  revisionsOf,
} from "../../../src/features/rollouts/state/revisions.ts";
import { testCluster } from "../../core/cluster/state.ts";

const web = "web.service";

function scene() {
  const cluster = testCluster("m1");
  const { state } = cluster;
  let at = 0;

  /** Gives units these contents; `onTrial`: they run now. */
  const submit = (text: string, how: { desired?: Desired; onTrial?: true; names?: string[] } = {}) => {
    const { desired = "launched", onTrial, names = [web] } = how;
    const units = names.map((name) => ({ name, text, hash: text.slice(0, 9) }));
    const tried = onTrial ? { onTrial: names } : {};
    const order = { kind: "submit", units, desired, replace: true, again: [], wereGlobal: [] } as const;
    assert.ok(cluster.do({ ...order, ...tried }, undefined, (at += 1000)).ok);
  };

  const endTrial = (goesBack: boolean) => {
    const units = [{ unit: web, generation: state.units.get(web)!.generation }];
    const reason = goesBack ? "it failed" : "they run";
    assert.ok(cluster.do({ kind: "end-trial", units, goesBack, reason, again: [] }).ok);
  };

  const known = (name = web) => revisionsOf(state, state.units.get(name)!);

  /** `1 a`, `2 b (present)`, `3 c (failed)` */
  const list = (name = web) =>
    known(name).map(({ number, contents, isPresent, notKept }) => {
      const more = isPresent ? " (present)" : notKept ? ` (${notKept})` : "";
      return `${number} ${contents.text}${more}`;
    });

  return { ...cluster, submit, endTrial, known, list, previous: () => previousOf(known())?.contents.text };
}

test("what a unit was started with is kept with its time; what was only submitted is not", () => {
  const { submit, list, known, previous } = scene();
  submit("a", { desired: "inactive" });
  assert.equal(list(), ["1 a (present)"]);
  assert.is(known()[0]?.at, null);

  submit("b", { desired: "inactive" });
  submit("b");
  assert.equal(list(), ["1 b (present)"]);
  assert.is(previous(), undefined);

  submit("c");
  assert.equal(list(), ["1 b", "2 c (present)"]);
  assert.equal(
    known().map(({ at }) => at),
    [3000, 4000],
  );

  submit("d", { desired: "loaded" });
  assert.equal(list(), ["1 b", "2 c", "3 d (present)"]);
  assert.is(previous(), "c");

  submit("e");
  assert.equal(list(), ["1 b", "2 c", "3 e (present)"]);
});

test("contents that come back get a new number, so that this can be undone", () => {
  const { submit, list, previous } = scene();
  for (const text of ["a", "b", "c", "b"]) submit(text);
  assert.equal(list(), ["1 a", "3 c", "4 b (present)"]);
  assert.is(previous(), "c");

  submit("c", { desired: "loaded" });
  assert.equal(list(), ["1 a", "4 b", "5 c (present)"]);
});

test("contents that were not kept are marked, and the unit is at its former revision again", () => {
  const { submit, endTrial, list, known, previous } = scene();
  submit("a");
  submit("b");
  submit("c", { onTrial: true });
  assert.is(previous(), "b");

  submit("d", { onTrial: true });
  endTrial(true);

  const early = "replaced before it was verified";
  assert.equal(list(), ["1 a", "2 b (present)", `3 c (${early})`, "4 d (it failed)"]);
  assert.is(known()[1]?.at, 2000);
  assert.is(previous(), "a");

  submit("d", { onTrial: true });
  endTrial(false);
  assert.equal(list(), ["1 a", "2 b", `3 c (${early})`, "5 d (present)"]);
  assert.is(previous(), "b");
});

test("ten contents are kept, and what failed makes room first", () => {
  const { submit, endTrial, list, state } = scene();
  submit("a");

  for (let n = 0; n < 20; n++) {
    submit(`bad ${n}`, { onTrial: true });
    endTrial(true);
  }

  assert.is(list().length, 10);
  assert.is(list()[0], "1 a (present)");

  for (const n of Array(12).keys()) submit(`good ${n}`);
  assert.equal([list().length, list()[0], list().at(-1)], [10, "24 good 2", "33 good 11 (present)"]);
  assert.is(state.formerContents.size, 9);
});

test("equal contents of many units are stored once, and go with the last unit that had them", () => {
  const { submit, state, do: run } = scene();
  const names = ["x@1.service", "x@2.service"];
  for (const text of ["a", "b"]) submit(text, { names });
  assert.equal([state.formerContents.size, state.formerCharacters], [1, 1]);

  const again = loadState(saveState(state));
  assert.equal(again, state);

  for (const [name, left] of [
    [names[0]!, 1],
    [names[1]!, 0],
  ] as const) {
    run({ kind: "destroy", names: [name], wereGlobal: [] });
    assert.equal([state.formerContents.size, state.formerCharacters], [left, left]);
  }

  assert.is(state.formerRevisions.size, 0);
});

test("all former contents together are bounded: units that have not changed for the longest lose theirs first", () => {
  const { submit, state, list } = scene();
  const long = (letter: string) => letter.repeat(FORMER_CHARACTERS_MAX / 4);
  for (const letter of ["a", "b", "c"]) submit(long(letter), { names: ["old.service"] });
  for (const letter of ["d", "e", "f"]) submit(long(letter));
  assert.is(state.formerCharacters, FORMER_CHARACTERS_MAX);

  submit("small");
  assert.is(state.formerCharacters, FORMER_CHARACTERS_MAX);

  const numbers = (name?: string) => list(name).map((line) => line.split(" ")[0]);
  assert.equal(numbers("old.service"), ["2", "3"]);
  assert.equal(numbers(), ["1", "2", "3", "4"]);
});

test("older formats have no revisions; what ran before is kept once they have them", () => {
  const { submit, state, list, known } = scene();
  state.format = 5;
  submit("a");
  submit("b");
  assert.is(state.units.get(web)?.revision, undefined);

  state.format = 6;
  assert.equal(list(), ["1 b (present)"]);

  submit("c");
  assert.equal(list(), ["1 b", "2 c (present)"]);
  assert.is(known()[0]?.at, null);
});

test("restore points are bounded, survive repeated attempts, and end with their unit", () => {
  const cluster = scene();
  const { state, submit } = cluster;

  const begin = (id: string | null, isKept = false) => {
    const snapshot = id === null ? null : { id, time: "", by: "backup.service", machines: [] };
    assert.ok(
      cluster.do({ kind: "restore-points", datasets: [{ service: web, snapshot, units: [web], isKept }] }).ok,
    );
  };

  const pinned = () =>
    state.pinnedSnapshots
      .get(web)
      ?.map(({ id }) => id)
      .join("");

  for (const id of "abcdefghijkl") {
    submit(id);
    begin(id);
  }

  assert.is(pinned(), "defghijkl");
  for (const id of "xyz") begin(id);
  begin("z", true);
  assert.is(pinned(), "defghijkz");

  begin(null);
  assert.is(pinned(), "efghijkz");
  assert.ok(cluster.do({ kind: "destroy", names: [web], wereGlobal: [] }).ok);
  assert.equal([pinned(), state.formerContents.size, state.formerCharacters], [undefined, 0, 0]);
});

test.run();
