import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { command } from "../../tools/rig/command.ts";
import { shutDownFileSystems } from "../../tools/rig/discard-unsynced.ts";
import { openContainerRig } from "../../tools/rig/podman.ts";
import { openPowerDesk } from "../../tools/rig/power-desk.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { createRootDisk, rootImageOf } from "../../tools/rig/root-disk.ts";

// The control for all tests with power cuts: what was synced stays, and the rest is lost.

skipFileIf(rigAvailable());
const rig = await openContainerRig({ name: "test-power-control", machines: 2 });
const [machine, neighbor] = rig.machines as [Machine, Machine];
const desk = await openPowerDesk(rig);

const shell = (script: string, ...args: string[]): Promise<string> =>
  machine.exec("sh", "-ec", script, "sh", ...args);

const rigCommand = (verb: string): string =>
  command("env", `FLOTILLA_RIG=${rig.name}`, process.execPath, "test/tools/rig/cli.ts", verb, machine.name);

const images = {
  "/mnt/ext4": "/srv/nas/ext4.img",
  "/mnt/btrfs": "/srv/nas/btrfs.img",
  "/mnt/pool": "/pool.img",
};

const onRootDisk = ["/root", "/var/lib/containers"];
const everywhere = [...onRootDisk, ...Object.keys(images)];

for (const name of ["ext4", "btrfs", "pool"]) {
  const image = `${rig.storage.directory}/${name}.img`;
  command("truncate", "-s", "128M", image);
  command(name === "ext4" ? "mkfs.ext4" : "mkfs.btrfs", "-q", image);
}

await shell("mv /srv/nas/pool.img /; sync -f /");

function canShutDownBtrfs(): boolean {
  const [image, point] = [`${rig.storage.directory}/btrfs.img`, `${rig.directory}/probe`];
  command("mount", "-o", "loop,X-mount.mkdir", image, point);

  try {
    return shutDownFileSystems([image], [point]).length > 0;
  } finally {
    command("umount", point);
  }
}

// On kernels that cannot, the rig warns that a btrfs data disk loses nothing. A pool still loses data with the disk below it.
const losing = canShutDownBtrfs() ? everywhere : everywhere.filter((point) => point !== "/mnt/btrfs");

async function mountImages(): Promise<void> {
  for (const [point, image] of Object.entries(images)) {
    await shell('mount -o loop,X-mount.mkdir "$@"', image, point);
  }
}

await mountImages();

async function forceReboot(): Promise<void> {
  const before = machine.bootId();
  await shell("(sleep 0.1; reboot -ffn) >/dev/null 2>&1 &");
  await waitUntil(30_000, "it boots again", () => ![before, undefined].includes(machine.bootId()));
}

let serial = 0;

/** Returns the directories in which an unsynced file has survived `stop`. */
async function survivors(stop: () => unknown, directories: readonly string[]): Promise<string[]> {
  const [synced, unsynced] = [`synced-${++serial}`, `unsynced-${serial}`];
  await shell(
    `for d; do echo data >$d/${synced}; sync -d $d/${synced} $d; done; for d; do echo data >$d/${unsynced}; done`,
    ...directories,
  );

  await stop();
  await machine.boot();
  await mountImages();

  const having = async (file: string): Promise<string[]> =>
    (await shell(`for d; do if grep -qs data $d/${file}; then echo $d; fi; done`, ...directories))
      .split("\n")
      .filter(Boolean);

  assert.equal(await having(synced), directories);
  return await having(unsynced);
}

const cuts: readonly [string, () => unknown, readonly string[]][] = [
  ["a power cut", () => machine.vanish(), losing],
  ["`rig kill`", () => ["kill", "boot"].map(rigCommand), losing],
  [
    "a fencing device",
    () => neighbor.exec("sh", "-c", "printf 'action=off\\npassword=tide\\nplug=m1\\n' | fence_rig"),
    losing,
  ],
  ["a forced reboot", forceReboot, onRootDisk],
];

for (const [name, cut, directories] of cuts) {
  test(`${name} loses exactly the unsynced files`, async () => {
    // A global sync by any process of the host spoils an attempt.
    let kept = directories;
    for (let attempt = 0; attempt < 3 && kept.length > 0; attempt++) kept = await survivors(cut, kept);
    assert.equal(kept, []);
    assert.is(await shell("stat -f -c %T /sys/fs/cgroup"), "cgroup2fs\n");
  });
}

for (const how of ["reboot", "powerOff"] as const) {
  test(`an orderly ${how} loses nothing`, async () =>
    assert.equal(await survivors(machine[how], everywhere), everywhere));
}

test("a file system is shut down only if it is on one of the given images", () => {
  const [own, other] = [`${rig.directory}/own`, `${rig.directory}/other`];
  for (const directory of [own, other]) {
    mkdirSync(directory);
    createRootDisk(directory, 1);
  }

  symlinkSync(`${other}/fs`, `${own}/fs/link`);
  assert.equal(shutDownFileSystems([rootImageOf(own)], [`${other}/fs`, `${own}/fs/link`, `${own}/fs`]), [
    `${own}/fs`,
  ]);

  writeFileSync(`${other}/fs/file`, "");
  assert.throws(() => writeFileSync(`${own}/fs/file`, ""), /EIO/);
});

test.after(() => desk.close());
test.run();
