import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  markPrefix,
  parseStorageObservation,
  storageScript,
} from "../../../../src/features/volumes/scripts/shared-directories.ts";

const root = mkdtempSync(join(tmpdir(), "flotilla-storage-"));
test.after(() => rmSync(root, { recursive: true }));

const mark = `${markPrefix}0123456789ab`;

const run = (verb: "look" | "mark", what: string, name = mark) => {
  const argv = ["-c", storageScript, "flotilla-storage", verb, what, name, "/nowhere"];
  const look = parseStorageObservation(execFileSync("bash", argv, { encoding: "utf8" }));
  if (look === undefined) throw new Error("the script said nothing that can be understood");

  return look;
};

const there = (verb: "look" | "mark", what: string, name = mark) => {
  const look = run(verb, what, name);
  if (look.kind === "missing") throw new Error(`${what} is missing`);
  return look;
};

test("what is missing is said to be missing, and not made", () => {
  const what = join(root, "none");
  assert.equal(run("look", what), { kind: "missing" });
  assert.equal(run("mark", what), { kind: "missing" });

  symlinkSync("/nowhere", join(root, "dangling"));
  assert.equal(run("mark", join(root, "dangling")), { kind: "missing" });
  assert.equal(readdirSync(root), ["dangling"]);
});

test("a mark is written once, with words that say what it is for", () => {
  const what = join(root, "with a blank");
  mkdirSync(what);

  const before = there("look", what, "");
  assert.equal([before.isMarked, before.isMounted, before.found], [false, false, null]);

  const after = there("mark", what);
  assert.equal([after.isMarked, after.found, after.inode], [true, mark, before.inode]);
  assert.is.not(after.changedAt, before.changedAt);
  assert.equal(there("mark", what), after);
  assert.equal(there("look", what, `${markPrefix}another`), { ...after, isMarked: false });
  assert.match(
    execFileSync("cat", [join(what, mark)], { encoding: "utf8" }),
    /^This file marks .*Do not delete it\.\n$/,
  );
});

test("a single file can be bound, too, and is not marked", () => {
  const what = join(root, "file");
  writeFileSync(what, "");
  assert.is(there("mark", what).isMarked, false);
});

test("an answer that is none of the script's is not understood", () => {
  for (const text of ["", "there", "missing it", "there yes no no x y\n"]) {
    assert.is(parseStorageObservation(text), undefined);
  }

  const odd = parseStorageObservation("there no yes no 12 now .flotilla-shared-$(x)\n");
  assert.is(odd?.kind === "there" && odd.found, null);
});

test.run();
