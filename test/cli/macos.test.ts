import { existsSync, linkSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import "../features.ts";
import { ownDirectory } from "../../src/cli/connection/system-ssh.ts";
import { convertIn, listArchives } from "../../src/features/containers/commands/compose-files.ts";
import { expectDistinctFiles } from "../../src/util/file-identity.ts";

const directory = mkdtempSync(`${tmpdir()}/flotilla-macos-`);
test.after(() => rmSync(directory, { recursive: true }));

/** On a disk that distinguishes case, a hard link imitates the second spelling. */
function writeWithAlias(name: string, alias: string): void {
  writeFileSync(`${directory}/${name}`, "A=1\n");
  if (!existsSync(`${directory}/${alias}`)) linkSync(`${directory}/${name}`, `${directory}/${alias}`);
}

test("neither .DS_Store nor a secret that is spelled in another case is shipped", () => {
  mkdirSync(`${directory}/site`);
  writeWithAlias("site/app.env", "site/App.env");
  for (const name of ["page", ".DS_Store"]) writeFileSync(`${directory}/site/${name}`, "text");

  writeFileSync(
    `${directory}/compose.yaml`,
    'services: { web: { image: a, env_file: site/App.env, volumes: ["./site:/s:ro"] } }',
  );

  const { listings } = listArchives(directory, convertIn(directory, "compose.yaml"));
  const files = listings.flatMap(({ entries }) => entries).filter(({ type }) => type === "File");
  assert.equal(
    files.map(({ path }) => path),
    [`${directory}/site/page`],
  );
});

test("a file that has overwritten another is an error", () => {
  writeWithAlias("a.service", "A.service");
  assert.throws(() => expectDistinctFiles(directory, ["a.service", "A.service"]), /ignores case/);

  writeWithAlias("layer", "shared-layer");
  expectDistinctFiles(directory, ["layer", "shared-layer"]);
});

test("a long TMPDIR leaves room for the control socket of ssh", () => {
  process.env["TMPDIR"] = `${directory}/${"x".repeat(70)}`;
  mkdirSync(process.env["TMPDIR"]);
  assert.ok(`${ownDirectory()}/c.0123456789abcdef`.length < 104);
});

test.run();
