import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { judgeStorage, referenceOf } from "../../../src/features/volumes/decisions.ts";
import type { StorageObservation } from "../../../src/features/volumes/scripts/shared-directories.ts";

type There = Extract<StorageObservation, { kind: "there" }>;

const look = (inode: string, more: Partial<There> = {}): StorageObservation => ({
  ...{ kind: "there", isMounted: false, isMarked: false, isOwn: false, inode, changedAt: `of ${inode}` },
  ...{ found: null, ...more },
});

const missing: StorageObservation = { kind: "missing" };
const looks = (of: Readonly<Record<string, StorageObservation>>) => new Map(Object.entries(of));
const mark = ".flotilla-shared-1";

test("the right storage is the one in use, else what most have, else what is on no local disk", () => {
  const [own, nas] = [look("1", { isOwn: true }), look("2")];
  assert.is(
    referenceOf(looks({ a: own, b: nas }), () => true),
    "b",
  );
  assert.is(
    referenceOf(looks({ a: look("3"), b: nas, c: nas }), () => true),
    "b",
  );
  assert.is(
    referenceOf(looks({ a: nas, b: nas, c: look("1", { isMounted: true }) }), () => true),
    "c",
  );
  assert.is(
    referenceOf(looks({ a: missing }), () => true),
    undefined,
  );
});

test("a local directory does not win because a global mount that no service uses has been mounted there first", () => {
  const mounted = looks({ a: look("1", { isOwn: true, isMounted: true }), b: look("2") });
  assert.is(
    referenceOf(mounted, () => false),
    "b",
  );
});

test("who sees the mark has the same; what is in use elsewhere is left alone", () => {
  const marked = look("2", { isMarked: true });
  const before = { mark, inode: null, machines: { z: "same" } } as const;
  const { machines } = judgeStorage(
    before,
    looks({ a: marked, b: look("2"), c: look("3", { isMounted: true }), d: missing }),
  );
  assert.equal(machines, { z: "same", a: "same", b: "other", c: "apart", d: "missing" });
});

test("a local disk is in one machine: another one with the same has a copy", () => {
  const disk = look("2", { isMarked: true, isOwn: true });
  const nas = look("2", { isMarked: true });

  const judge = (machines: Record<string, "same">) =>
    judgeStorage({ mark, inode: null, machines }, looks({ a: disk, b: disk, c: nas })).machines;

  assert.equal(judge({}), { a: "same", b: "other", c: "same" });
  assert.equal(judge({ b: "same" }), { b: "same", a: "other", c: "same" });
});

test("without a mark a machine is compared with those that had the right one, as it is now", () => {
  const record = { mark: null, inode: "2", machines: { a: "same" } } as const;
  const now = look("2", { changedAt: "now" });
  assert.equal(judgeStorage(record, looks({ a: now, b: now, c: look("2") })).machines, {
    ...{ a: "same", b: "same", c: "other" },
  });

  // Alone, nobody can say that it is the same; who was proven stays so while its directory is the same.
  assert.equal(judgeStorage(record, looks({ b: now })).machines, { a: "same", b: "other" });
  assert.equal(judgeStorage(record, looks({ a: look("9") })).machines, { a: "other" });
});

test.run();
