import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { commandGroups, declaredCommands } from "../../src/cli/command.ts";
import { buildClient, runClient } from "./flotillactl.ts";

const client = await buildClient();
test.after(() => client.remove());
const nowhere = { endpoint: "unix:///nonexistent" };
const run = (...args: string[]) => runClient(client.file, args, nowhere);

test("without arguments the overview is no error, and says what --help and help say", async () => {
  const [bare, long, word] = await Promise.all([run(), run("--help"), run("help")]);
  assert.match(bare.stdout, /^Usage: flotillactl /);
  assert.match(bare.stdout, /\n {2}list-units /);
  assert.equal(bare, { stdout: long.stdout, stderr: "", exitCode: 0 });
  assert.equal(word, bare);
});

test("the overview lists the commands in groups, one line each, before the options", async () => {
  const { stdout } = await run("--help");
  assert.equal(stdout.match(/^\S.*:$/gm), [...Object.values(commandGroups), "Options:", "Examples:"]);
  const listed = stdout.split("\nOptions:")[0]!.match(/(?<=^ {2})\S*/gm);
  assert.equal(listed, [
    ...declaredCommands().flatMap(({ name, isHidden }) => (isHidden ? [] : name)),
    "help",
  ]);
});

test("what is unknown is an error", async () => {
  const ran = await run("--frobnicate");
  assert.is(ran.exitCode, 2);
  assert.is(ran.stdout, "");
  assert.match(ran.stderr, /unknown option '--frobnicate'/);
});

test.run();
