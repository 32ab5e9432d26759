import "../features.ts";
import { execFileSync } from "node:child_process";
import type { Command } from "commander";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { wholeProgram } from "../../src/cli/command.ts";
import { programArguments } from "../runner/compiled.ts";
import { promisesOf } from "./help.ts";
import { latest } from "./release.ts";

const helpOf = (command: Command): string[] => [
  command.helpInformation(),
  ...command.commands.flatMap((each) => helpOf(each)),
];

/** What the program says of itself; `--version` is known to nothing else. */
const overview = execFileSync(process.execPath, [...programArguments("src/cli/main.ts"), "help", "--all"], {
  encoding: "utf8",
});

const promised = latest
  .text("help.txt")
  .split(/^(?=Usage: )/m)
  .slice(1)
  .flatMap(promisesOf);

const missingIn = (texts: readonly string[]): string[] => {
  const now = new Set(texts.flatMap(promisesOf));
  return promised.filter((promise) => !now.has(promise));
};

const today = [overview, ...helpOf(await wholeProgram())];

test(`every command, argument and flag of ${latest.version} is there, with its values and defaults`, () => {
  assert.ok(promised.length > 400, String(promised.length));
  assert.equal(missingIn(today), []);
});

test("what is missing is named", () => {
  const changed = (from: string, to: string) => missingIn(today.map((text) => text.replace(from, to)));
  assert.equal(changed("  --max-moves <n> ", "  --moves <n>     "), [
    "flotillactl rebalance --max-moves VALUE",
    "flotillactl rebalance --max-moves is 10 by default",
  ]);
  assert.equal(changed("move [options] <unit> [machine]", "move [options] <unit>"), [
    "flotillactl move with 2 arguments",
  ]);
  assert.equal(changed("  --example  ", "  --example <how>  "), ["flotillactl bootstrap --example"]);
  assert.equal(changed("machine,ip,name,", "machine,name,"), ["flotillactl list-machines --fields ip"]);
});

test.run();
