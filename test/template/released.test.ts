import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { renderArgument } from "../../src/template/settings.ts";

// The hashes were recorded with the code of each release. Archived templates are rendered with today's filters, so a filter whose
// output changes would make the client miss the units of that release.
const lines = readFileSync(new URL("released-renderings.jsonl", import.meta.url), "utf8")
  .trim()
  .split("\n");

for (const [release, hash, ...args] of lines.map((line) => JSON.parse(line)))
  test(`the rendering of ${release} is reproduced: ${args.flat().join(" ")}`, async () => {
    const earlier = await (await renderArgument(...args)).earlier();
    assert.ok(earlier.some((text) => createHash("sha1").update(text).digest("hex").startsWith(hash)));
  });

test.run();
