import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { unifiedDiff } from "../../src/cli/output/diff.ts";
import { missing, testUnless } from "../needs.ts";

testUnless(missing("patch"))("patch(1) makes one text of the other", async () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-diff-"));
  const file = join(directory, "file");
  const text = fc.array(fc.constantFrom("a", "b", "c", "d=1", ""), { maxLength: 25 }).map(toText);

  try {
    await fc.assert(
      fc.property(text, text, (before, after) => {
        const diff = unifiedDiff(before, after, "a/file", "b/file");
        if (before === after) return assert.equal(diff, []);

        writeFileSync(file, before);
        const args = ["--silent", "--output=-", file];
        assert.is(execFileSync("patch", args, { input: toText(diff), encoding: "utf8" }), after);
      }),
      { numRuns: 60 },
    );
  } finally {
    rmSync(directory, { recursive: true });
  }
});

function toText(lines: readonly string[]): string {
  return lines.map((line) => `${line}\n`).join("");
}

test("context of three lines, a hunk for each change far from the others", () => {
  const before = Array.from({ length: 20 }, (_, line) => `line ${line}`);
  const after = before.with(2, "changed").toSpliced(15, 1);
  assert.equal(unifiedDiff(toText(before), toText(after), "old", "new"), [
    "--- old",
    "+++ new",
    "@@ -1,6 +1,6 @@",
    " line 0",
    " line 1",
    "-line 2",
    "+changed",
    " line 3",
    " line 4",
    " line 5",
    "@@ -13,7 +13,6 @@",
    " line 12",
    " line 13",
    " line 14",
    "-line 15",
    " line 16",
    " line 17",
    " line 18",
  ]);
});

test("a missing newline is noted at its line", () => {
  assert.equal(unifiedDiff("a\nb\nc", "x\nb\nc\n", "old", "new").slice(2), [
    "@@ -1,3 +1,3 @@",
    "-a",
    "+x",
    " b",
    "-c\n\\ No newline at end of file",
    "+c",
  ]);
});

test("an empty text lacks no newline", () => {
  assert.equal(unifiedDiff("a\n", "", "old", "new").slice(2), ["@@ -1 +0,0 @@", "-a"]);
  assert.equal(unifiedDiff("", "a\n", "old", "new").slice(2), ["@@ -0,0 +1 @@", "+a"]);
});

test("with very many changes, all lines are shown as changed", () => {
  const textOf = (word: string) => toText(["same", ...Array.from({ length: 600 }, (_, line) => word + line)]);
  const diff = unifiedDiff(textOf("a"), textOf("b"), "old", "new");
  assert.equal([diff.length, ...diff.slice(2, 4)], [1205, "@@ -1,601 +1,601 @@", "-same"]);
});

test("a masked line says whether its secret has changed", () => {
  const added = (before, after) =>
    unifiedDiff(`${before}\n`, `${after}\n`, "a", "b").slice(3).join("\n").split("\n+").slice(1);

  for (const [before, after, expected] of [
    ["Environment=LEVEL=info", "Environment=LEVEL=debug", "Environment=LEVEL=***(changed)"],
    ["Environment=A=1 B=2", "Environment=A=1 B=3 C=4", "Environment=A=*** B=***(changed) C=***"],
    ["SetCredential=key:1", "SetCredential=key:2", "SetCredential=key:***(changed)"],
    [
      "ExecStart=run -e A=1 -e B=1 v1",
      "ExecStart=run -e A=1 -e B=2 v2",
      "ExecStart=run -e A=*** -e B=***(changed) v2",
    ],
    ["ExecStart=get https://u:1@h/", "ExecStart=get https://u:2@h/", "ExecStart=get https://***(changed)@h/"],
    ["ExecStart=get https://u:1@h/a", "ExecStart=get https://u:1@h/b", "ExecStart=get https://***@h/b"],
    ['Environment="OPTS=-e A=1"', 'Environment="OPTS=-e A=2"', "Environment=OPTS=***(changed)"],
  ]) {
    assert.equal(added(before, after), [expected]);
  }
});

test.run();
