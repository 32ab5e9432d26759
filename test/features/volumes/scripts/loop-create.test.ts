import { spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { loopDriver } from "../../../../src/features/volumes/scripts/drivers.ts";
import { missing, skipFileIf } from "../../../needs.ts";

skipFileIf(missing("/sbin/mkfs.ext4", "systemd-escape"));
const share = mkdtempSync(`${tmpdir()}/loop-`);
const directory = `${share}/volumes`;
const image = `${directory}/db.img`;
const SIZE = 16 << 20;
test.before.each(() => rmSync(directory, { recursive: true, force: true }));
test.after(() => rmSync(share, { recursive: true }));

/** Shell functions stand in for the machine's mounts, and `functions` may replace further programs. */
function create(functions = "") {
  const mounts = `mountpoint() { [ "$2" -ef ${share} ]; }; systemctl() { echo not-found; }`;
  const env = { PATH: `${process.env["PATH"]}:/sbin`, LOOP_DIRECTORY: directory, FLOTILLA_SIZE: `${SIZE}` };
  const script = [mounts, functions, loopDriver].join("\n");
  return spawnSync("bash", ["-c", script, "loop", "create", "db"], { env, encoding: "utf8" });
}

for (const step of ["mkdir", "flock", "truncate", "mkfs.ext4", "sync", "mv"]) {
  test(`a creation that is killed after ${step} is completed by the next`, () => {
    assert.is(create(`${step}() { command ${step} "$@"; kill -KILL $$; }`).signal, "SIGKILL");
    assert.is(existsSync(image), step === "mv");
    assert.is(create().stdout, step === "mv" ? "" : "created\n");
    assert.is(spawnSync("/sbin/e2fsck", ["-fn", image]).status, 0);
    assert.is(statSync(image).size, SIZE);
    assert.equal(readdirSync(directory), ["db.img", "db.lock"]);
  });
}

test("a failed mkfs leaves no image", () => {
  assert.is(create("mkfs.ext4() { return 2; }").status, 1);
  assert.equal(readdirSync(directory), ["db.lock"]);
});

test("an existing image is kept, whatever it contains, and also if it appears meanwhile", () => {
  create(`mkfs.ext4() { printf data >${image}; }`);
  assert.is(create().status, 0);
  assert.is(readFileSync(image, "utf8"), "data");
});

for (const [trace, leave] of [
  ["the record of an owner", () => writeFileSync(`${directory}/db.owner`, "\n")],
  ["a broken link", () => symlinkSync("elsewhere.img", image)],
]) {
  test(`${trace} shows that the image is missing, and not new`, () => {
    mkdirSync(directory);
    leave();
    assert.is(create().status, 2);
    assert.not.ok(existsSync(image));
  });
}

test("nothing is created while the share is not mounted", () => {
  assert.is(create("mountpoint() { false; }").status, 1);
  mkdirSync(directory);

  for (const functions of ["mountpoint() { false; }", "systemctl() { echo loaded; }"]) {
    assert.match(create(functions).stderr, "not on a mounted file system");
  }

  assert.equal(readdirSync(directory), []);
});

test.run();
