import { existsSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openStateDirectory } from "../../src/bootstrap/state-dir.ts";

const home = mkdtempSync(join(tmpdir(), "flotilla-"));
const path = join(home, "harbour.flotilla");
test.after(() => rmSync(home, { recursive: true }));

test("a dry run leaves nothing behind", () => {
  const state = openStateDirectory(path, "harbour", true);
  state.pinHostKey("192.0.2.1:22", "ssh-ed25519 A");
  state.write("ca.key", "secret");
  assert.is(state.read("ca.key"), "secret");
  assert.not(existsSync(path));
  assert.is(openStateDirectory(relative(process.cwd(), path), "harbour", true).path, path);
});

test("what was remembered is there the next time, for its owner alone", () => {
  const state = openStateDirectory(path, "harbour", false);
  state.pinHostKey("192.0.2.1:22", "ssh-ed25519 A");
  state.noteClock("m1", 1_500);
  state.setFounding("begun");
  state.write("ca.key", "secret");
  assert.is(statSync(path).mode & 0o777, 0o700);
  assert.is(statSync(join(path, "ca.key")).mode & 0o777, 0o600);

  state.unlock();
  const again = openStateDirectory(path, "harbour", false);
  assert.equal(
    [again.cluster, again.founding(), again.hostKey("192.0.2.1:22"), again.clockPpm("m1")],
    [state.cluster, "begun", "ssh-ed25519 A", 1_500],
  );
  assert.is(again.read("ca.key"), "secret");
  again.unlock();
});

test("what version 0.1.0 remembered of clocks counts as what it may have meant", () => {
  const old = join(home, "old.flotilla");
  mkdirSync(old);

  const remembered = { boundedClocks: { m1: true, m2: false }, hostKeys: {}, founding: "done" };
  const cluster = "01234567-89ab-4def-8123-456789abcdef";
  writeFileSync(join(old, "state.json"), JSON.stringify({ format: 1, name: "old", cluster, ...remembered }));

  const state = openStateDirectory(old, "old", false);
  assert.equal(["m1", "m2", "m3"].map(state.clockPpm), [51_000, 100_000, 100_000]);
  state.unlock();
});

test("two at once are refused, a dead one's lock is not heeded", () => {
  writeFileSync(join(path, "lock"), "1\n");
  assert.throws(
    () => openStateDirectory(path, "harbour", false),
    /process 1 is already bootstrapping this cluster/,
  );

  writeFileSync(join(path, "lock"), "4194305\n");
  openStateDirectory(path, "harbour", false).unlock();
});

test("another cluster's directory is refused", () => {
  assert.throws(
    () => openStateDirectory(path, "port", true),
    /harbour\.flotilla does not belong to cluster port/,
  );
});

test.run();
