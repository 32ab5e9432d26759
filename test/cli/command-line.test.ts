import { test } from "uvu";
import * as assert from "uvu/assert";
import { commandIndex, completeCommand, guardRemoteCommand } from "../../src/cli/arguments/command-line.ts";
import { fromGo } from "../../src/features/fleet/commands/fleetctl.ts";

const valued = new Set(["--endpoint", "--machine", "--unit", "--ssh-port"]);
const known = ["start", "status", "stop", "list-units", "list-unit-files", "list-machines"];

test("the command is the first word that is no option's value", () => {
  assert.is(commandIndex(["--endpoint", "start", "--debug", "stop", "a"], valued), 3);
  assert.is(commandIndex(["--endpoint=start", "stop"], valued), 1);
  assert.is(commandIndex(["--debug"], valued), undefined);
  assert.is(commandIndex(["--", "stop"], valued), undefined);
});

test("a command may be shortened as long as one is meant", () => {
  assert.is(completeCommand("list-m", known), "list-machines");
  assert.is(completeCommand("start", ["start", "start-all"]), "start");
  assert.is(completeCommand("frobnicate", known), "frobnicate");
  assert.is(completeCommand("", ["only"]), "");
  assert.throws(() => completeCommand("list-u", known), /unknown command 'list-u'/);
});

test("flags as Go's programs take them", () => {
  assert.equal(fromGo(["--full=true", "--no-legend=false", "--l", "--f", "a"]), [
    "--full",
    "--full",
    "--follow",
    "a",
  ]);
  assert.equal(fromGo(["--strict-host-key-checking=false"]), ["--no-strict-host-key-checking"]);
  assert.equal(fromGo(["--strict-host-key-checking=1"]), ["--strict-host-key-checking"]);
  assert.equal(fromGo(["--set=full=true", "--endpoint=true", "--block-attempts=5"]), [
    "--set=full=true",
    "--endpoint=true",
    "--block-attempts=5",
  ]);
  assert.equal(fromGo(["--", "--l"]), ["--", "--l"]);
});

test("what follows the machine is another command, with its own options", () => {
  const guard = (text: string) => guardRemoteCommand(text.split(" "), valued).join(" ");
  assert.is(guard("m1 ls -l"), "m1 -- ls -l");
  assert.is(guard("m1"), "m1");
  assert.is(guard("-A m1 --ssh-port 22 ls --machine"), "-A m1 --ssh-port 22 -- ls --machine");
  assert.is(guard("--machine m1 ls -l"), "--machine m1 -- ls -l");
  assert.is(guard("--unit=a.service ls -l -- x"), "--unit=a.service -- ls -l -- x");
  assert.is(guard("--machine m1 -- ls -l"), "--machine m1 -- ls -l");
  assert.is(guard("m1 -- ls -l"), "m1 -- ls -l");
});

test.run();
