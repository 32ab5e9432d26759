import "../../../features.ts";
import { execFileSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { knownFault } from "../../../../src/features/datasets/decisions/known-faults.ts";
import { programScripts } from "../../../../src/features/datasets/scripts/program.ts";
import { release050 } from "../../../released/release.ts";

/** The date of uutils drops the leading zeros of nanoseconds with a width, and fills up on the right. */
const uutilsDate = String.raw`date() {
  case $3 in *%6N*) command date "$1" "$2" "$(echo "$3" | sed 's/%6N/<%N>/')" | sed -E 's/<0*([0-9]*)>/<\1000000>/; s/<(.{6}).*>/\1/' ;;
  *) command date "$@" ;; esac
}`;

test("recovery stops at the given microsecond, also with the date of uutils", () => {
  const script = `${programScripts("restore", "postgresql").join("\n")}
${uutilsDate}
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cd "$work"
mkdir pgdata
touch -d 2020-01-01 pgdata/backup_manifest
pg_replay() { echo "$1" >&3; }
pg_replay_until "$1" 3>&1`;

  const targetOf = (time) =>
    execFileSync("sh", ["-ec", script, "sh", time], { encoding: "utf8", env: { ...process.env, TZ: "UTC" } });

  assert.is(targetOf("2026-01-02 12:00:00.05+00"), "2026-01-02 12:00:00.050000+00:00\n");
  assert.is(targetOf("2026-01-02 13:00:00.999999999+01"), "2026-01-02 12:00:00.999999+00:00\n");
});

test("a base backup from a clock that was far ahead is taken again", () => {
  const script = `${programScripts("save", "postgresql").join("\n")}
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cd "$work"
mkdir -p pgdata copy "$1"
touch copy/backup_manifest
touch -d "$2" "$1/backup_manifest" "$1"
for step in connect save_settings switch covers; do eval "pg_$step() { :; }"; done
pg() { echo on\\|pgdata; }
pg_base_backup() { echo taken; }
postgresql_before`;

  for (const directory of ["copy", "copy.new"]) {
    const run = (date) => execFileSync("sh", ["-ec", script, "sh", directory, date], { encoding: "utf8" });
    assert.equal([run("now"), run("1 year")], ["", "taken\n"]);
  }
});

test("stored restore units with that format are named as outdated", () => {
  const texts = release050.state().units.map((entry) => [entry].flat().at(-1).text);
  const affected = texts.filter((text) => text.includes("%6N"));
  assert.ok(affected.length > 0 && affected.every(knownFault));
});

test.run();
