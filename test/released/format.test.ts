import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { floorFormat, formats } from "../../src/core/format.ts";
import { formatShape } from "./format-shape.ts";
import { latest } from "./release.ts";

// Two versions that announce the same format must understand the same entries, or their states diverge in a mixed cluster.

const directory = fileURLToPath(new URL("formats", import.meta.url));

/** An option does not declare a format below the floor. */
const atFloor = (line: string) =>
  line.replace(/^(option \w+: format )(\d+)$/, (_, option, format) => option + Math.max(format, floorFormat));

const recorded = () =>
  readdirSync(directory).flatMap((file) =>
    readFileSync(`${directory}/${file}`, "utf8").split("\n").filter(Boolean).map(atFloor),
  );

const without = (lines: string[], others: string[]) => lines.filter((line) => !others.includes(line));
const shape = await formatShape(fileURLToPath(new URL("../..", import.meta.url)).slice(0, -1));

const newest = `${directory}/${formats.max}.txt`;

if (process.env["FLOTILLA_UPDATE"] && formats.max > latest.state().format) {
  writeFileSync(newest, "");
  writeFileSync(newest, `${without(shape, recorded()).join("\n")}\n`);
}

test("a recorded format gains no command, field, value or unit option", () => {
  assert.ok(existsSync(newest), `record format ${formats.max} with FLOTILLA_UPDATE=1`);
  assert.equal(
    without(shape, recorded()),
    [],
    `these need format ${formats.max + 1}: see test/released/README.md`,
  );
});

test("everything that a recorded format can contain is still understood", () => {
  assert.equal(without(recorded(), shape), []);
});

test.run();
