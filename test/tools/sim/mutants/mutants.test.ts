import { readFileSync } from "node:fs";
import { transformSync } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { mutants } from "./mutants.ts";

const root = new URL("../../../..", import.meta.url);

test("every bug can still be planted: the text that it replaces is there once", () => {
  const misplaced = Object.entries(mutants).flatMap(([name, { edits }]) =>
    edits
      .filter(({ file, find }) => readFileSync(new URL(file, root), "utf8").split(find).length !== 2)
      .map(({ file, find }) => `${name}: ${file}: ${find}`),
  );
  assert.equal(misplaced, []);
});

test("every planted bug compiles", () => {
  for (const [name, { edits }] of Object.entries(mutants)) {
    for (const [file, own] of Map.groupBy(edits, (edit) => edit.file)) {
      const source = readFileSync(new URL(file, root), "utf8");
      const planted = own.reduce((text, { find, replace }) => text.replace(find, () => replace), source);
      transformSync(planted, { loader: "ts", sourcefile: `${name}: ${file}` });
    }
  }
});

test.run();
