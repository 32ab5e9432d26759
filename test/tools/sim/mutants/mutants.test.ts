import { readFileSync } from "node:fs";
import { transformSync } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { applyEdits } from "./mutant.ts";
import { mutants } from "./mutants.ts";

const root = new URL("../../../..", import.meta.url);

test("every bug can still be planted, and then compiles", () => {
  for (const [name, { edits }] of Object.entries(mutants)) {
    for (const [file, own] of Map.groupBy(edits, (edit) => edit.file)) {
      const source = readFileSync(new URL(file, root), "utf8");
      const planted = applyEdits(source, own);
      assert.is.not(planted, source, name);
      transformSync(planted, { loader: "ts", sourcefile: `${name}: ${file}` });
    }
  }
});

test.run();
