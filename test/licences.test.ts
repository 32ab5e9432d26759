import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { filesBelow } from "./runner/compile.ts";

const read = (file) => readFileSync(file, "utf8");
const entries = read("dist/LICENSES.txt").split(/\n\n-{80}\n\n/);
const matchesIn = (files, pattern) => new Set(files.flatMap((file) => read(file).match(pattern) ?? []));

function expectLicence(folder) {
  const { name, version } = JSON.parse(read(`${folder}/package.json`));
  const entry = entries.find((text) => text.startsWith(`${name} ${version} (`));
  assert.ok(entry, `${name} ${version} has no entry`);
  assert.not.match(entry, "(undefined)");
  assert.match(entry, /permission|redistribution|public domain/i, `${name} has no licence text`);
}

test("every package in the programs has its licence", () => {
  // esbuild names each module in a comment.
  const folders = matchesIn(filesBelow("dist", ".js"), /(?<=^\/\/ )\S*node_modules\/(@[^/]+\/)?[^/]+/gm);
  assert.ok(folders.has("node_modules/ssh2"));
  for (const folder of folders) expectLicence(folder);
});

test("every package in the web UI has its licence", () => {
  const names = matchesIn(filesBelow("src/page", ".ts"), /(?<= from ")(@[\w-]+\/)?[\w-]+/g);
  assert.ok(names.has("preact"));
  for (const name of names) expectLicence(`node_modules/${name}`);
});

test.run();
