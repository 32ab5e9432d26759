import { execFile } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { programText } from "../../../../src/features/datasets/scripts/program.ts";
import { waitUntil } from "../../../tools/rig/process.ts";

// The scripts of a service with a standby and a repository, with stand-ins for systemctl and restic.

let root = "";
const write = (name, text) => writeFileSync(`${root}/${name}`, text, { mode: 0o755 });
const calls = () => (existsSync(`${root}/calls`) ? readFileSync(`${root}/calls`, "utf8") : "");

test.before.each(() => {
  root = mkdtempSync(`${tmpdir()}/archive-`);
  mkdirSync(`${root}/bin`);
  write("bin/systemctl", `#!/bin/sh\necho "$3" >>${root}/calls; cat ${root}/"$3"\n`);
  write("bin/restic", `#!/bin/sh\n[ "$2" = --help ] || echo "$1 $2" >>${root}/calls; exit 1\n`);
});

test.after.each(() => rmSync(root, { recursive: true }));

function run(program, variables, ...args) {
  const env = {
    ...{
      PATH: `${root}/bin:${process.env["PATH"]}`,
      BACKUP_TURN: `${root}/turn`,
      BACKUP_LOCK: `${root}/lock`,
    },
    ...{ BACKUP_DIRECTORY: `${root}/data`, RESTORE_REQUEST: `${root}/request`, ...variables },
  };

  return new Promise((resolve) =>
    execFile("sh", ["-ec", programText(program), "sh", ...args], { env }, (error) =>
      resolve(error?.code ?? 0),
    ),
  );
}

const as = (id, ...args) => run("archive", { INVOCATION_ID: id }, ...args);

for (const [ending, end] of [
  ["ends its turn", () => as("first", "end_turn")],
  ["is killed", () => write("ActiveState", "failed")],
  ["starts another run", () => write("InvocationID", "third")],
]) {
  test(`a run waits until the other unit ${ending}`, async () => {
    write("InvocationID", "first");
    write("ActiveState", "activating");
    await as("first", "take_turn", "other.service");

    const waiting = as("second", "take_turn", "other.service");
    await waitUntil(20_000, "it has looked twice", () => calls().split("ActiveState").length > 2);
    assert.is(readFileSync(`${root}/turn`, "utf8"), "first\n");

    await end();
    assert.is(await waiting, 0);
    assert.is(readFileSync(`${root}/turn`, "utf8"), "second\n");
  });
}

test("the hook after runs once, and only for the run that has the turn", async () => {
  write("turn", "first\n");
  for (const id of ["second", "first", "first"]) await as(id, "end_turn", `echo ${id} >>${root}/calls`);
  assert.is(calls(), "first\n");
});

test("the repository is read on request and for a new dataset, but never in a failover", async () => {
  const restore = (variables) =>
    run("restore-archive", { BACKUP_COPY: "3", ...variables }, "restore_archive");

  assert.is(await restore({ FLOTILLA_NEWEST: "7" }), 0);
  write("request", "abcd\n");
  assert.is(await restore({ FLOTILLA_NEWEST: "7" }), 0);
  assert.is(calls(), "");

  write("request", "abcd\n\narchive\n");
  assert.is.not(await restore({ FLOTILLA_NEWEST: "7" }), 0);
  assert.is(calls(), "restore abcd\n");

  rmSync(`${root}/request`);
  assert.is.not(
    await restore({ BACKUP_COPY: "" }),
    0,
    "an unreadable repository is not taken for an empty one",
  );
  assert.match(calls(), "snapshots");
});

test.run();
