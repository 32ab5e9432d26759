import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { commandGroups, declaredCommands } from "../../src/cli/command.ts";
import { everydayCommands } from "../../src/cli/help.ts";
import { buildClient, runClient } from "./flotillactl.ts";

const client = await buildClient();
test.after(() => client.remove());
const nowhere = { endpoint: "unix:///nonexistent" };
const run = (...args: string[]) => runClient(client.file, args, nowhere);

test("without arguments the overview is no error, and says what --help and help say", async () => {
  const [bare, long, word] = await Promise.all([run(), run("--help"), run("help")]);
  assert.match(bare.stdout, /^Usage: flotillactl /);
  assert.match(bare.stdout, /\n {2}destroy /);
  assert.equal(bare, { stdout: long.stdout, stderr: "", exitCode: 0 });
  assert.equal(word, bare);
});

test("the overview fits one screen, with the everyday commands and the way to the others", async () => {
  const { stdout } = await run("--help");
  const lines = stdout.split("\n");
  assert.ok(lines.length <= 24, stdout);
  assert.equal(
    lines.filter((line) => line.length > 80),
    [],
  );
  assert.equal(stdout.match(/(?<=^ {2})\S*/gm), everydayCommands);
  assert.match(stdout, "flotillactl help --all");
});

test("a command that the overview omits is still suggested", async () => {
  assert.match((await run("rebalanse")).stderr, "did you mean rebalance?");
});

test("help --all lists all commands in groups, one line each, before the options", async () => {
  const [word, long] = await Promise.all([run("help", "--all"), run("--help", "--all")]);
  assert.equal(word, { stdout: long.stdout, stderr: "", exitCode: 0 });

  const { stdout } = word;
  assert.equal(stdout.match(/^\S.*:$/gm), [...Object.values(commandGroups), "Options:", "Examples:"]);

  const listed = stdout.split("\nOptions:")[0]!.match(/(?<=^ {2})\S*/gm);
  assert.equal(listed, [
    ...declaredCommands().flatMap(({ name, isHidden }) => (isHidden ? [] : name)),
    "help",
  ]);
});

test("the commands of Compose are answered with ours", async () => {
  const equivalents = {
    "up -d": "apply .",
    "down -v": "stop PROJECT",
    pull: "apply --pull .",
    stats: "ps",
    config: "render compose.yaml",
    "volume ls": "data list",
  };

  for (const [line, ours] of Object.entries(equivalents)) {
    const { stderr, exitCode } = await run(...line.split(" "));
    assert.match(stderr, `flotillactl ${ours}`);
    assert.is(exitCode, 2);
  }
});

test("what is unknown is an error", async () => {
  const ran = await run("--frobnicate");
  assert.is(ran.exitCode, 2);
  assert.is(ran.stdout, "");
  assert.match(ran.stderr, /unknown option '--frobnicate'/);
});

test.run();
