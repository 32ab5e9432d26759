import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { loopDriver } from "../../../../src/features/volumes/scripts/drivers.ts";

// The driver against a stand-in for losetup with one device, which as the kernel's goes only when nobody has it open.
const directory = mkdtempSync(join(tmpdir(), "loop-"));
const image = join(directory, "db.img");
const device = join(directory, "loop0");
const opened = `${device}.open`;

const losetup = `#!/bin/bash
[ -e ${opened} ] || { [ ! -e ${device}.ends ] || rm ${device}*; }
case $1 in
  -f) stat -c %i "$3" >${device} && echo ${device} ;;
  -d) if [ -e ${opened} ]; then touch ${device}.ends; else rm ${device}; fi ;;
  -nO) cat ${device} ;;
esac
`;

test.before(() => {
  mkdirSync(join(directory, "bin"));
  writeFileSync(join(directory, "bin", "losetup"), losetup, { mode: 0o755 });
  writeFileSync(image, "");
});

test.after(() => rmSync(directory, { recursive: true }));

function driver(machine: string, verb: string, ...more: string[]) {
  const env = {
    ...{ PATH: `${join(directory, "bin")}:${process.env["PATH"]}`, LOOP_DIRECTORY: directory },
    ...{ FLOTILLA_MACHINE: machine, FLOTILLA_BOOT: `boot-of-${machine}` },
  };

  const args = ["-c", loopDriver.replaceAll("-b ", "-e "), "loop", verb, "db", ...more];
  const { status, stdout } = spawnSync("bash", args, { env, encoding: "utf8" });
  return { status, said: stdout.trim() };
}

const owner = () => readFileSync(join(directory, "db.owner"), "utf8").split(" ")[0]?.trim();

test("one machine has the image, until it is detached there or the machine is given up", () => {
  assert.equal(driver("m1", "attach"), { status: 0, said: device });
  assert.equal(driver("m1", "attach"), { status: 0, said: device });
  assert.is(driver("m2", "attach").status, 3);
  assert.equal(driver("m2", "owner"), { status: 0, said: "m1" });
  assert.is(driver("m1", "detach", "m1").status, 0);
  assert.is(owner(), "");
});

test("a device that somebody has open is not free, although losetup is content", () => {
  driver("m1", "attach");
  writeFileSync(opened, "");
  assert.is(driver("m1", "detach", "m1").status, 3);
  assert.is(owner(), "m1");

  rmSync(opened);
  assert.is(driver("m1", "detach", "m1").status, 0);
  assert.is(owner(), "");
});

test.run();
