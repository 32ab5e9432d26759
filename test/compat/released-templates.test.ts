import "../features.ts";
import { createHash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { readReleases } from "../../src/compat/released-templates.ts";
import { renderArgument } from "../../src/template/settings.ts";

// The hashes were recorded with the code of each release. Archived templates are rendered with today's filters, so a filter whose
// output changes would make the client miss the units of that release.
const lines = readFileSync(new URL("released-renderings.jsonl", import.meta.url), "utf8")
  .trim()
  .split("\n");

for (const [release, hash, ...args] of lines.map((line) => JSON.parse(line))) {
  test(`the rendering of ${release} is reproduced: ${args.flat().join(" ")}`, async () => {
    const earlier = await (await renderArgument(...args)).earlier();
    assert.ok(earlier.some((text) => createHash("sha1").update(text).digest("hex").startsWith(hash)));
  });
}

const withoutProgram = (text: string) => text.replace(/^StandardInputText=.*\n/gm, "");

test("a private copy of an earlier backup template still works with the shipped hooks", async () => {
  const directory = mkdtempSync(`${tmpdir()}/flotilla-template-`);
  const args = [["directory=/srv/db"], "hooks/mariadb-dump.toml"] as const;
  try {
    const expected = await (await renderArgument("backup.service", ...args)).earlier();
    for (const [index, release] of (await readReleases()).entries()) {
      writeFileSync(`${directory}/mine.service.njk`, release["templates/backup.service.njk"]!);
      const mine = await renderArgument(`${directory}/mine.service.njk`, ...args);

      // The filter dataProgram embeds today's scripts, and those of each release in the earlier renderings.
      assert.is(withoutProgram(mine.text), withoutProgram(expected[index]!));
      assert.ok((await mine.earlier()).includes(expected[index]!));
    }
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test.run();
