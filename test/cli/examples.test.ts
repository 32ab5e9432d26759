import "../member-features.ts";
import type { Command } from "commander";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { declaredCommands, wholeProgram } from "../../src/cli/command.ts";
import { createProgram } from "../../src/daemon/command-line.ts";

const [flotillactl, flotillad] = [await wholeProgram(), createProgram()];
const treeOf = (command: Command): Command[] => [command, ...command.commands.flatMap(treeOf)];

const pathOf = (command: Command): string =>
  command.parent ? `${pathOf(command.parent)} ${command.name()}` : command.name();

function helpOf(command: Command): string {
  let help = "";
  command.configureOutput({ writeOut: (text) => (help += text) }).outputHelp();
  return help;
}

function examplesIn(command: Command): string[] {
  const [, section = "", ...others] = helpOf(command).split("\nExamples:\n");
  assert.equal(others, [], `${pathOf(command)} has several lists of examples`);
  return section.match(/(?<=^ {2}).+/gm) ?? [];
}

/** Parses a command line without running it. Returns the command that would run. */
async function parse(line: string) {
  const words = line.split(" > ")[0]!.match(/'[^']*'|\S+/g)!;
  const [name, ...args] = words.map((word) => word.replaceAll("'", ""));
  const program = name === "flotillad" ? flotillad : flotillactl;
  let chosen: Command | undefined;

  for (const command of treeOf(program)) {
    command.exitOverride().configureOutput({ writeErr: () => {} });
    if (command.commands.length === 0 || command.name() === "flotillad") {
      command.action(() => void (chosen = command));
    }
  }

  const [verb = "", ...rest] = args;
  const guard = program === flotillactl && declaredCommands().find((one) => one.name === verb)?.guard;
  const guarded = guard ? [verb, ...guard(rest, new Set(["--machine"]))] : args;
  await program.parseAsync(guarded, { from: "user" });

  return chosen!;
}

const commands = [...flotillactl.commands.flatMap(treeOf), ...treeOf(flotillad)];

test("every command and subcommand has an example", () => {
  assert.ok(commands.length > 75, String(commands.length));
  assert.equal(commands.filter((command) => examplesIn(command).length === 0).map(pathOf), []);
});

/** The commands that change nothing themselves. */
const reading =
  / (list(-.+)?|status|show|diff|ps|top|ui|ready|why|logs|journal|events|history|cat|templates|completion|(fd-)?forward|version)$/;

test("every command that changes something says what status 0 promises, in one sentence", () => {
  for (const command of treeOf(flotillactl).filter((one) => one.commands.length === 0)) {
    const sentences = helpOf(command).match(/^Status 0: ([^.]|\.\w){10,120}\.\n\n/gm) ?? [];
    assert.is(sentences.length, reading.test(pathOf(command)) ? 0 : 1, pathOf(command));
  }
});

test("every example parses, runs the command that shows it, and names existing columns", async () => {
  for (const command of commands) {
    for (const line of examplesIn(command)) {
      const chosen = await parse(line).catch((error) => assert.unreachable(`${line}: ${error.message}`));
      assert.ok(treeOf(command).map(pathOf).includes(pathOf(chosen!)), line);

      const columns = chosen!.options.find(({ long }) => long === "--fields")?.description.split(/[ ,]/);
      for (const field of chosen!.opts()["fields"]?.split(",") ?? []) {
        assert.ok(columns!.includes(field), line);
      }
    }
  }
});

test("an example with an unknown option or a missing argument does not parse", async () => {
  const codeOf = (line: string) => parse(line).catch(({ code }) => code);
  assert.is(await codeOf("flotillactl machine drain m2 --frobnicate"), "commander.unknownOption");
  assert.is(await codeOf("flotillactl move"), "commander.missingArgument");
});

test.run();
