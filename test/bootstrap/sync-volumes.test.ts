import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { StoredCopy } from "../../src/features/sync-volumes/decisions/observations.ts";
import { judgeCopies } from "../../src/features/sync-volumes/setup/images.ts";
import { judgeSurvey } from "../../src/features/sync-volumes/setup/step.ts";
import type { SyncVolume } from "../../src/features/sync-volumes/state.ts";

test("bootstrap names what a machine lacks, and is silent otherwise", () => {
  assert.equal(judgeSurvey("private no\nfree 9000000000\n"), []);
  const problems = judgeSurvey("missing the program wg: install it\nwarning old kernel\nfree 1048576\n");
  assert.match(
    problems.map(({ message }) => message).join(),
    /needs the program wg: install it,old kernel,.* has 1M free/,
  );
});

const [a, b] = [
  { machine: "a", id: "1" },
  { machine: "b", id: "2" },
];

const copy = (at: typeof a, disk: StoredCopy["disk"], change: Partial<SyncVolume> = {}): StoredCopy => ({
  ...{ ...at, disk, name: "db.service", isUp: true, bytes: 0 },
  record: {
    epoch: 5,
    phase: "mirrored",
    contents: "inside",
    primary: a,
    secondary: b,
    ...change,
  } as SyncVolume,
});

const currentOf = (...copies: StoredCopy[]): string =>
  judgeCopies(copies)
    .flatMap(({ machine, isCurrent }) => (isCurrent ? machine : []))
    .join();

test("uninstall names the primary's image, or that of a secondary which may have later writes", () => {
  assert.is(currentOf(copy(b, "current"), copy(a, "current")), "a");
  assert.is(currentOf(copy(b, "unverified"), copy(a, "unverified")), "a");
  assert.is(currentOf(copy(a, "failed"), copy(b, "current")), "b");
  assert.is(currentOf(copy(a, "unverified"), copy(b, "current")), "b");
});

test("uninstall never calls a stale image current", () => {
  const later = { epoch: 6, phase: "alone", primary: b, secondary: a } as const;
  assert.is(currentOf(copy(a, "current"), copy(b, "current", later)), "b");
  assert.is(currentOf(copy(a, "current"), copy(b, "failed", later)), "");
  assert.is(currentOf(copy(a, "current", { contents: "outside" })), "");
  assert.is(currentOf({ ...copy(a, "current"), record: undefined }), "");

  // The other machine has been removed, and may have gone on alone.
  assert.is(currentOf(copy(b, "current")), "");
});

test.run();
