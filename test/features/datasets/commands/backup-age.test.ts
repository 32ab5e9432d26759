import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  backupAgeS,
  formatBackup,
  formatVerified,
} from "../../../../src/features/datasets/commands/backup-age.ts";

const at = "2026-01-02T03:04:05.000Z";
const now = Date.parse(at);
const backup = { by: "app-backup.service", at, isLate: false };

test("the age of a backup, as a column shows it", () => {
  assert.is(formatBackup(undefined, now), "");
  assert.is(formatBackup(backup, now + 4_200), "4 s");
  assert.is(formatBackup({ ...backup, isLate: true }, now + 3 * 3_600_000), "3 h (late)");
  assert.is(formatBackup({ ...backup, at: null, isLate: true }, now), "never (late)");
});

test("when a backup was last verified, and whether that failed since", () => {
  const good = { ...backup, verifiedAt: at, verifiedSnapshot: "1234abcd", problem: null };
  assert.is(formatVerified(undefined, now), "");
  assert.is(formatVerified(good, now + 3 * 86_400_000), "3 d");
  assert.is(
    formatVerified({ ...good, problem: "damaged" }, now + 3 * 86_400_000),
    "3 d (last attempt failed)",
  );
  assert.is(formatVerified({ ...good, verifiedAt: null, problem: "damaged" }, now), "never (failed)");
  assert.is(formatVerified({ ...good, verifiedAt: null }, now), "never");
});

test("a clock that is behind makes nothing younger than new", () => {
  assert.is(backupAgeS(backup, now - 60_000), 0);
  assert.is(backupAgeS(backup, now + 1_499), 1);
});

test.run();
