import "../../features.ts";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { poolDirectory as pool } from "../../../src/features/datasets/options/data.ts";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster, type Cluster } from "../../tools/rig/cluster.ts";
import { command } from "../../tools/rig/command.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { hasBtrfs } from "../fixtures/local-disks.ts";
import { poolPackages } from "../fixtures/pool.ts";

// m1 gets a pool in a file, and m2 a pool on a loop device that stands for a disk.

skipFileIf(hasBtrfs() ? undefined : "this kernel has no btrfs");
const rig = await openTestRig(import.meta.url, { machines: 2, packages: poolPackages });
const [m1, m2] = rig.machines as [Machine, Machine];
const file = `${rig.directory}/operator/cluster.toml`;
const image = `${pool}.img`;
const diskFile = `${rig.directory}/disk.img`;
const MIB = 2 ** 20;
let cluster: Cluster;
let plain: string;
let disk: string;

const shell = async (machine: Machine, script: string) => (await machine.exec("sh", "-ec", script)).trim();

const isMounted = async (machine: Machine) =>
  (await shell(machine, `findmnt -no FSTYPE ${pool} || :`)) === "btrfs";

const sizeOf = async (machine: Machine) =>
  Number(await shell(machine, `df -B1 --output=size ${pool} | tail -n 1`)) / MIB;

const onDisk = () => `{ device = "${disk}" }`;

async function bootstrap(all: string | undefined, own: string | undefined, ...more: string[]) {
  const line = (setting: string | undefined) => (setting ? `pool = ${setting}\n` : "");
  writeFileSync(file, `${line(all)}${plain}${line(own)}`);

  const { code, stdout, stderr } = await cluster.ctl(["bootstrap", file, "--yes", ...more]);
  return { code, output: stdout + stderr };
}

async function expectRefusal(all: string, own: string, ...messages: string[]) {
  const { code, output } = await bootstrap(all, own);
  assert.is(code, 1, output);
  for (const message of messages) assert.match(output, message);
}

/** Waits until `cluster status` matches. */
const expectStatus = (pattern: RegExp) =>
  waitUntil(90_000, `the status matches ${pattern}`, async () =>
    pattern.test((await cluster.ctl(["cluster", "status"])).stdout),
  );

test.before(async () => {
  cluster = await bootstrapCluster(rig, undefined, {}, "[lease]\nttl_ms = 10000\n");
  plain = readFileSync(file, "utf8");
  command("truncate", "-s", "600M", diskFile);
  disk = command("losetup", "--find", "--show", diskFile).trim();

  process.on("exit", () => {
    if (readFileSync(`/sys/block/${disk.slice(5)}/loop/backing_file`, "utf8").startsWith(diskFile)) {
      command("losetup", "--detach", disk);
    }
  });
});

test("a dry run lists the steps and changes nothing", async () => {
  const { code, output } = await bootstrap('{ size = "512M" }', onDisk(), "--dry-run");
  assert.is(code, 0, output);
  assert.match(output, /m1 +create a pool of 512M in .*\nm1 +mount the pool at/);
  assert.match(output, `create a pool on ${disk}`);

  for (const machine of rig.machines) assert.not.match(await machine.exec("ls", "/var/lib"), "flotilla-pool");
  assert.is(statSync(diskFile).blocks, 0);
});

test("a device that holds anything is not formatted, and a file must leave room", async () => {
  const put = (text: string, offset: number) =>
    `printf '${text}' | dd of=${disk} bs=1 seek=${offset} conv=fsync status=none`;

  for (const [fill, message] of [
    [`mkfs.ext4 -q ${disk}`, "is not empty: it contains ext4"],
    [`mkfs.btrfs -q -L flotilla-${m1.machineId} ${disk}`, "is not empty: it contains btrfs"],
    [`mkswap ${disk}`, "is not empty: it contains swap"],
    [put("\\125\\252", 510), "is not empty: it contains dos"],
    [put("x", 333 * MIB + 7), "is not empty: it contains unknown data"],
    [`mkfs.ext4 -q ${disk}; mount -o ro ${disk} /mnt`, "is in use (/mnt)"],
  ] as const) {
    await shell(m2, `${fill}; sync ${disk}`);
    const before = statSync(diskFile).mtimeMs;
    await expectRefusal('{ size = "900T" }', onDisk(), `${disk} ${message}`, "no room for a pool of 900T");
    assert.is(statSync(diskFile).mtimeMs, before);
    await shell(m2, `! mountpoint -q /mnt || umount /mnt; blkdiscard -f ${disk}`);
  }
});

test("a foreign file and a missing device are refused", async () => {
  await shell(m1, `echo mine >${image}`);
  const messages = [`${image} exists, but is not the pool`, "/dev/absent is not a block device"];
  await expectRefusal('{ size = "512M" }', '{ device = "/dev/absent" }', ...messages);
  assert.is(await shell(m1, `cat ${image}; rm ${image}`), "mine");
});

test("a kernel without btrfs or loop devices is named as the cause", async () => {
  await shell(m1, "mv /dev/loop-control /dev/away");
  await shell(m2, "grep -v btrfs /proc/filesystems >/run/types; mount --bind /run/types /proc/filesystems");
  await expectRefusal('{ size = "512M" }', onDisk(), "has no loop devices", "does not support btrfs");

  await shell(m1, "mv /dev/away /dev/loop-control");
  await shell(m2, "umount /proc/filesystems");
});

test("a run that was killed while it formatted is completed by the next", async () => {
  const killer = `#!/bin/sh\nfor last; do :; done; echo partial | dd of=$last seek=4096 conv=notrunc,fsync; kill -9 $PPID`;
  const path = "/usr/local/sbin/mkfs.btrfs";
  for (const machine of rig.machines) {
    await machine.exec("sh", "-c", `echo "$0" >${path}; chmod +x ${path}`, killer);
  }

  await expectRefusal('{ size = "512M" }', onDisk(), "cannot prepare the pool");
  for (const machine of rig.machines) await machine.exec("rm", path);

  const { code, output } = await bootstrap('{ size = "512M" }', onDisk());
  assert.is(code, 0, output);
  assert.equal([await sizeOf(m1), await sizeOf(m2)], [512, 600]);

  for (const machine of rig.machines) {
    assert.is(await shell(machine, `echo kept >${pool}/file; sync ${pool}/file; stat -c %a ${pool}`), "755");
  }

  assert.is(await shell(m1, `stat -c %a ${image}; ls -d ${pool}.*`), `600\n${image}`);
  assert.ok(Number(await shell(m1, `du -m ${image} | cut -f1`)) >= 512);
  assert.not.match((await bootstrap('{ size = "512M" }', onDisk())).output, "pool");
});

test("the pool grows while it is mounted", async () => {
  command("truncate", "-s", "700M", diskFile);
  command("losetup", "--set-capacity", disk);
  assert.match((await bootstrap('{ size = "640M" }', onDisk(), "--dry-run")).output, "from 512M to 640M");
  assert.equal([await sizeOf(m1), await sizeOf(m2)], [512, 600]);

  const { code, output } = await bootstrap('{ size = "640M" }', onDisk());
  assert.is(code, 0, output);
  assert.equal([await sizeOf(m1), await sizeOf(m2)], [640, 700]);
});

test("the pool is never made smaller, replaced or removed", async () => {
  await expectRefusal(
    '{ size = "512M" }',
    '{ size = "512M" }',
    "cannot shrink",
    `already has a pool (${disk})`,
  );

  const { code, output } = await bootstrap(undefined, undefined);
  assert.is(code, 0, output);
  assert.match(output, "cluster.toml sets no pool, but the machine has one");
  for (const machine of rig.machines) assert.is(await shell(machine, `cat ${pool}/file`), "kept");
});

test("a pool that is nearly full or read-only is reported", async () => {
  await shell(m1, `fallocate -l $(($(df --output=avail ${pool} | tail -n 1) - 50000))K ${pool}/large`);
  await shell(m2, `mount -o remount,ro ${pool}`);
  await expectStatus(/the pool of m2 is read-only.*the pool of m1 is nearly full: \d+M of 640M free/s);

  await shell(m1, `rm ${pool}/large; sync -f ${pool}`);
  await shell(m2, `mount -o remount,rw ${pool}`);
  await expectStatus(/^(?!.*pool).*running/is);
});

test("after a power cut, a unit that requires the pool finds it", async () => {
  const unit = `[Unit]\nRequiresMountsFor=${pool}/a/b\n[Service]\nExecStart=cp ${pool}/file /run/seen\n[Install]\nWantedBy=multi-user.target`;
  await m1.exec(
    "sh",
    "-c",
    'echo "$0" >/etc/systemd/system/r.service; systemctl enable r.service; sync -f /',
    unit,
  );

  await m1.kill();
  await m1.boot();
  await waitUntil(30_000, "it has read", async () => (await shell(m1, "cat /run/seen || :")) === "kept");
});

test("without its pool a machine boots, nothing is written in its place, and no empty pool is made", async () => {
  await shell(m1, `mv ${image} /var/lib/away`);
  await m1.reboot();
  assert.is(await isMounted(m1), false);
  assert.match(await shell(m1, `mkdir ${pool}/db 2>&1 || :`), "Operation not permitted");
  await expectStatus(/the pool of m1 is not mounted/);
  await expectRefusal('{ size = "640M" }', onDisk(), `${image} does not contain it`);

  await shell(m1, `mv /var/lib/away ${image}`);
  const { code, output } = await bootstrap('{ size = "640M" }', onDisk());
  assert.is(code, 0, output);
  assert.is(await shell(m1, `cat ${pool}/file`), "kept");
});

test("a service that is kept by uninstall finds its data in the pool, also after a reboot", async () => {
  const directory = "/var/lib/my-diary";
  const unit = `${rig.directory}/diary.service`;
  const start = `ExecStart=sh -c 'echo start >>${directory}/log; exec sleep infinity'`;
  writeFileSync(unit, `[Service]\n${start}\n[X-Flotilla]\nData=${directory}\nDataStandby=yes\n`);
  await cluster.expect("start", unit);

  const home = await cluster.home("diary.service");

  const startsAre = (count: number) =>
    waitUntil(60_000, `it has started ${count} times`, async () => {
      const log = `${pool}/diary.service${directory}/log`;
      return (await shell(home, `wc -l <${log}`).catch(() => "")) === String(count);
    });

  await startsAre(1);
  await cluster.expect("uninstall", file, "--keep-services", "--yes");
  await startsAre(2);
  await home.reboot();
  await startsAre(3);
  for (const machine of rig.machines) assert.is(await shell(machine, `cat ${pool}/file`), "kept");
});

test("no loop device of a pool outlives its machine", async () => {
  const inode = String(statSync(`${m1.directory}/upper${image}`).ino);
  const isAttached = () => command("losetup", "-nl", "-O", "BACK-INO").split(/\s+/).includes(inode);
  assert.is(isAttached(), true);

  await m1.kill();
  assert.is(isAttached(), false);
});

test.run();
