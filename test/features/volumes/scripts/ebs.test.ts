import { spawnSync } from "node:child_process";
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ebsDriver } from "../../../../src/features/volumes/scripts/drivers.ts";
import { missing, testUnless } from "../../../needs.ts";

// The driver against a stand-in for the aws command line, with a directory in place of /dev: its files are no devices.
const directory = mkdtempSync(join(tmpdir(), "ebs-"));
const cloud = join(directory, "cloud");
const devices = join(directory, "dev");
const disk = join(devices, "xvdf");
const machines = { m1: "i-1", m2: "i-2" } as const;

test.before(() => {
  mkdirSync(devices);
  copyFileSync(fileURLToPath(new URL("aws.sh", import.meta.url)), join(directory, "aws"));

  const text = ebsDriver
    .replaceAll("/dev/xvd", `${devices}/xvd`)
    .replaceAll("-b ", "-e ")
    .replaceAll("nap 0.5", ":");
  writeFileSync(join(directory, "driver"), text);
});

test.after(() => rmSync(directory, { recursive: true }));
test.before.each(reset);

function reset() {
  writeFileSync(cloud, "None None None None\n");
  writeFileSync(`${cloud}.calls`, "");

  for (const fault of ["hung", "multi", "warning", "others", "named", "tokens", "late", "lost"]) {
    rmSync(`${cloud}.${fault}`, { force: true });
  }

  writeFileSync(disk, "");
  truncateSync(disk, 16 << 20);
}

const calls = () => readFileSync(`${cloud}.calls`, "utf8");

function driver(machine: keyof typeof machines, verb: string, volume = "vol-1", ...more: string[]) {
  const env = {
    ...{ PATH: `${directory}:${process.env["PATH"]}:/sbin`, CLOUD: cloud },
    ...{ EBS_INSTANCE: machines[machine], FLOTILLA_MACHINE: machine, FLOTILLA_SIZE: `${1.5 * 2 ** 30}` },
  };

  const run = spawnSync("bash", [join(directory, "driver"), verb, volume, ...more], {
    env,
    timeout: 30_000,
    encoding: "utf8",
  });

  return { status: run.status, said: run.stdout.trim(), problem: run.stderr.trim() };
}

test("attach waits until the device is there, and may be asked for twice", () => {
  assert.equal(driver("m1", "owner"), { status: 0, said: "", problem: "" });
  assert.equal(driver("m1", "attach"), { status: 0, said: join(devices, "xvdf"), problem: "" });
  assert.is(driver("m1", "attach").said, join(devices, "xvdf"));
  assert.is(driver("m2", "owner").said, "m1");
  assert.is(calls().match(/attach-volume/g)?.length, 1);
});

test("the cloud refuses a second attachment, and the driver says so", () => {
  driver("m1", "attach");
  const { status, problem } = driver("m2", "attach");
  assert.is(status, 3);
  assert.is(problem, "the volume is attached to i-1");
});

test("detach takes it from the one owner that is named: by force from another one, in peace from itself", () => {
  driver("m1", "attach");
  assert.is(driver("m2", "detach", "vol-1", "m3").status, 0);
  assert.is(driver("m2", "owner").said, "m1");
  assert.is(driver("m2", "detach", "vol-1", "m1").status, 0);
  assert.match(calls(), /detach-volume --volume-id vol-1 --instance-id i-1 --force/);
  assert.is(driver("m2", "owner").said, "");
  assert.is(driver("m2", "attach").status, 0);

  // The old machine comes back, and lets go of what is not its own any more.
  assert.is(driver("m1", "detach", "vol-1", "m1").status, 0);
  assert.is(driver("m1", "owner").said, "m2");
  assert.is(driver("m2", "detach", "vol-1", "m2").status, 0);
  assert.match(calls(), /detach-volume --volume-id vol-1 --instance-id i-2 --output/);
});

test("an instance that no machine is known by is named as the cloud does; a volume may not exist", () => {
  writeFileSync(cloud, "i-9 attached /dev/sdf i-1/m1\n");
  assert.is(driver("m1", "owner").said, "i-9");

  const gone = driver("m1", "owner", "vol-gone");
  assert.is(gone.status, 2);
  assert.match(gone.problem, "InvalidVolume.NotFound");
});

test("a detach that the former owner began and never finished is forced, once", () => {
  writeFileSync(cloud, "i-1 detaching /dev/sdf i-1/m1\n");
  writeFileSync(`${cloud}.hung`, "");
  assert.is(driver("m2", "detach", "vol-1", "m1").status, 0);
  assert.is(calls().match(/--force/g)?.length, 1);
  assert.is(driver("m2", "owner").said, "");
});

test("a detach that finishes just before it is forced has succeeded", () => {
  writeFileSync(cloud, "i-1 detaching /dev/sdf i-1/m1\n");
  assert.is(driver("m2", "detach", "vol-1", "m1").status, 0);
});

test("a Multi-Attach volume is not attached", () => {
  writeFileSync(`${cloud}.multi`, "");
  const { status, problem } = driver("m1", "attach");
  assert.is(status, 1);
  assert.match(problem, "Multi-Attach");
  assert.not.match(calls(), "attach-volume");
});

test("a warning of aws is not read as its answer", () => {
  writeFileSync(`${cloud}.warning`, "PythonDeprecationWarning: upgrade soon\n");
  assert.equal(driver("m1", "owner"), { status: 0, said: "", problem: "" });
});

test("a device name is taken in either spelling", () => {
  writeFileSync(`${cloud}.others`, "/dev/xvdf\t/dev/sdg\txvdh\n");
  writeFileSync(join(devices, "xvdi"), "");
  assert.is(driver("m1", "attach").said, join(devices, "xvdi"));
});

const testWithMkfs = testUnless(missing("/sbin/mkfs.ext4", "/sbin/blkid"));
const named = () => readFileSync(`${cloud}.named`, "utf8");
const uuid = () => spawnSync("/sbin/blkid", ["-p", "-ovalue", "-sUUID", disk], { encoding: "utf8" }).stdout;

testWithMkfs("a named volume is created and formatted once, whichever answer is lost", () => {
  const firstUse = () => ["create", "attach"].every((verb) => driver("m1", verb, "db").status === 0);
  assert.ok(firstUse());
  assert.match(calls(), /create-volume --availability-zone test-1a --size 2 /);

  const count = calls().trimEnd().split("\n").length;
  for (let lost = 1; lost <= count; lost++) {
    reset();
    writeFileSync(`${cloud}.lost`, `${lost}`);

    // The last call only records the ID.
    assert.is(firstUse(), lost === count, `call ${lost}`);
    const formatted = uuid();
    writeFileSync(`${cloud}.late`, "");
    assert.ok(firstUse(), `call ${lost}`);
    assert.is(named(), "vol-1 available None vol-1\n");
    assert.match(uuid(), formatted || /\w/);
  }
});

testWithMkfs("a file system is kept, even if the volume still has the tag of an unformatted one", () => {
  spawnSync("/sbin/mkfs.ext4", ["-q", disk]);
  const before = readFileSync(disk);
  writeFileSync(`${cloud}.named`, "vol-1 available pending None\n");
  assert.is(driver("m1", "attach", "db").status, 0);
  assert.ok(readFileSync(disk).equals(before));
});

test("a volume without that tag is not formatted, even if it has no file system", () => {
  writeFileSync(`${cloud}.named`, "vol-1 available None None\n");
  for (const verb of ["create", "attach"]) assert.is(driver("m1", verb, "db").status, 0);
  assert.ok(readFileSync(disk).equals(Buffer.alloc(16 << 20)));
  assert.not.match(calls(), "create-volume");
});

test("a restored backup with the same tags does not block the failover of the original", () => {
  for (const origin of ["", " snap-0"]) {
    reset();
    writeFileSync(`${cloud}.named`, `vol-1 available None None${origin}\n`);
    driver("m1", "attach", "db");

    // Release 0.8.0 created volumes without recording their IDs.
    const original = origin ? named() : "vol-1 in-use None None\n";
    writeFileSync(
      `${cloud}.named`,
      `vol-2 available None vol-1 snap-1\n${original}vol-3 available None None snap-2\n`,
    );

    assert.is(driver("m2", "owner", "db").said, "m1");
    assert.equal([driver("m2", "detach", "db", "m1").status, driver("m2", "attach", "db").status], [0, 0]);
    assert.not.match(calls(), /vol-[23]/);
  }
});

test("a name must belong to exactly one volume", () => {
  assert.is(driver("m1", "attach", "db").status, 2);
  writeFileSync(`${cloud}.named`, "vol-1 available None None\nvol-2 available None None\n");
  for (const verb of ["create", "attach"]) assert.match(driver("m1", verb, "db").problem, "several volumes");
  assert.not.match(calls(), /(create|attach)-volume/);
});

test.run();
