import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";

/** The texts of a file of the bundle, and of all that it imports statically. */
function loadedBy(file, texts = new Map()) {
  if (texts.has(file)) return texts;

  const text = readFileSync(file, "utf8");
  texts.set(file, text);
  for (const [, path] of text.matchAll(/(?:from|^import) "(\.[^"]+\.js)";$/gm)) {
    loadedBy(join(dirname(file), path), texts);
  }

  return texts;
}

test("the client starts without the shell scripts, the web UI and all libraries but two", () => {
  const text = [...loadedBy("dist/flotillactl.js").values()].join("\n");

  // esbuild names each module in a comment.
  assert.match(text, "// src/cli/commands/listings.ts");
  const libraries = [...new Set(text.match(/(?<=^\/\/ \S*node_modules\/)[^/]+/gm))];
  assert.equal(libraries.sort(), ["commander", "damerau-levenshtein"]);
  assert.equal(text.match(/FLOTILLA_(SCRIPTS|PAGE)/g), null);
});

test.run();
