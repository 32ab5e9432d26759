import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { figureOf } from "./figure.ts";
import { chooseCommands, withTable } from "./record.ts";
import { resultsOf } from "./results.ts";
import { tables } from "./tables.ts";

const page = (first: string, second: string) =>
  `Text\n\n\`npx just a\` ${first}\nMore\n\n\`npx just a b\` ${second}`;

const old = "(there):\n\n| x |\n|---|\n| 1 |\n\n| y |\n|---|\n";

test("a command replaces only its own figures, and names its host only there", () => {
  const recorded = "(here):\n\n| x |\n|---|\n| $& 2 |\n";
  assert.is(withTable(page(old, old), "a", "here", [["x"], ["$& 2"]]), page(recorded, old));
  assert.is(
    withTable(page(recorded, recorded), "a b", "there", [["x"], ["1"], [], ["y"]]),
    page(recorded, old),
  );
});

test("measurements get two significant digits, but labels and counts stay", () => {
  for (const [measured, shown] of [
    ["4977 ms (912–12000)", "5.0 s (0.91–12)"],
    ["120.3% (76.22–173.8)", "120% (76–170)"],
    ["0.9163 times", "0.92 times"],
    ["49.8, 0.0, 0.3 s", "50, 0.0, 0.3 s"],
    ["781 ms", "780 ms"],
    ["123", "123"],
  ]) {
    const rows = [
      ["Size", "256 MB"],
      ["128 MB", measured],
    ];
    assert.match(withTable(page(old, old), "a", "here", rows), `256 MB |\n|---|---|\n| 128 MB | ${shown} |`);
  }
});

test("words select the commands to record", () => {
  assert.equal(chooseCommands(page(old, old), []), ["a", "a b"]);
  assert.equal(chooseCommands(page(old, old), ["b"]), ["a b"]);
  assert.throws(() => chooseCommands(page(old, old), ["c"]), /contains c/);
});

test("the page has exactly the tables that can be recorded", () => {
  const text = readFileSync(new URL("../../../docs/reference/benchmarks.md", import.meta.url), "utf8");
  assert.equal(chooseCommands(text, []), Object.keys(tables));
});

test("figures are read by name, and a missing one is an error", () => {
  const figures = [figureOf("a: delay", "ms", [1, 2, 4]), figureOf("b: delay", "ms", [9])];
  const results = resultsOf(
    `${figures.map((each) => JSON.stringify(each)).join("\n")}\nstory 1: ok max_loss=3 loss=1,2`,
  );
  assert.is(results.spread("a: delay"), "2 ms (1–4)");
  assert.equal([results.lowest("delay"), results.highest("delay")], ["1 ms", "9 ms"]);
  assert.is(results.field("story 1", "loss"), "1, 2");
  for (const rowsOf of Object.values(tables)) assert.throws(() => rowsOf(results), /has no figure/);
});

test.run();
