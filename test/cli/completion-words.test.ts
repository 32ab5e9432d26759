import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { wholeProgram } from "../../src/cli/command.ts";
import { complete } from "../../src/cli/commands/__complete.ts";

const program = await wholeProgram();
const words = (...given: string[]) => complete(program, given).words;
const names = (...given: string[]) => complete(program, given).names;

test("commands, and those within them", () => {
  assert.equal(words("list-u"), ["list-unit-files", "list-units"]);
  assert.equal(words("--debug", "--endpoint", "start", "sto"), ["stop"]);
  assert.equal(words("machine", "dr"), ["drain"]);
  assert.ok(words("").includes("start") && !words("").includes("__complete"));
});

test("options of the command and those of all", () => {
  assert.equal(words("start", "--re"), ["--replace", "--request-timeout"]);
  assert.equal(words("start", "a.service", "--no-b"), ["--no-block"]);
});

test("names of what the argument is, and files where an option wants one", () => {
  assert.is(names("start", ""), "unit");
  assert.is(names("stop", "a.service", "--no-block", "b"), "unit");
  assert.is(names("move", "a.service", ""), "machine");
  assert.is(names("machine", "drain", ""), "machine");
  assert.is(names("ssh", ""), "target");
  assert.equal(complete(program, ["start", "--values", ""]), { words: [], names: undefined });
  assert.is(names("render", ""), "template");
  assert.is(names("templates", ""), "template");
  assert.is(names("member", "remove", ""), "member");
  assert.is(names("volume", "release", ""), "volume");
  assert.is(names("events", "--unit", ""), "unit");
  assert.is(names("events", "--machine", ""), "machine");
  assert.is(names("machine", "drain", "m1", ""), undefined);
});

test.run();
