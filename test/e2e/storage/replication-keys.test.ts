import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { writeStoredFiles } from "../../released/removed-templates.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { addBtrfsDisks, hasBtrfs, nextCopy, shareCopyKey } from "../fixtures/local-disks.ts";
import { openScene } from "../fixtures/scene.ts";

// Replication with a managed key, on Debian 12 and 13. Only the tests of conversions install a key.

skipFileIf(hasBtrfs() ? undefined : "this kernel has no btrfs (modprobe btrfs)");
const scene = await openScene(import.meta.url, "", ["btrfs-progs"], { releases: ["bookworm", "trixie"] });
const { rig, expect } = scene;
const directory = `${rig.directory}/units`;

const shell = async (machine: Machine, script: string) =>
  (await machine.exec("sh", "-c", `(${script}) 2>&1 || :`)).trim();

const withKey = "-F none -i /root/saved.key -o BatchMode=yes -o StrictHostKeyChecking=accept-new";

test.before(async () => {
  await expect("lease", "--ttl=10000"); // A busy host must not cause a failover.
  await addBtrfsDisks(rig);
  writeFileSync(`${directory}/restic.env`, "RESTIC_PASSWORD=of-the-test\n");
});

for (const name of ["btrfs", "restic"]) {
  test(`${name}: the key reaches only the replica, and is revoked after a move and a destroy`, async () => {
    const [service, data] = [`${name}.service`, `/srv/local/${name}-data`];

    const render = (template: string, ...sets: string[]) =>
      expect("render", template, ...[`name=${name}`, ...sets].map((set) => `--set=${set}`), "-o", directory);

    await render("redis.service", "password=none", "mount=/srv/local", "local=yes", "restore=yes");
    if (name === "btrfs") {
      const managedKey = { "Secret=copy.key": "ReplicationKey=yes", "copy.key": "replication.key" };
      writeStoredFiles(directory, "btrfs", { "app-redis": name, ...managedKey });
    } else {
      for (const part of ["restore", "backup"])
        await render(`${part}.service`, `directory=${data}`, "follow=cluster");
    }

    await render("backup.timer", "every_s=5");
    await expect("submit", `${directory}/${name}-restore.service`, `${directory}/${name}-backup.service`);
    await expect("start", `${directory}/${service}`, `${directory}/${name}-backup.timer`);

    const home = await scene.home(service);
    const standby = await nextCopy(scene, service);
    const third = rig.machines.find((one) => one !== home && one !== standby) as Machine;

    await home.exec(
      "cp",
      "-p",
      `/run/flotilla-files/${name}-backup.service/replication.key`,
      "/root/saved.key",
    );

    const ssh = (to: Machine, command: string) => shell(home, `ssh -n ${withKey} ${to.address} ${command}`);

    const sftp = (command: string) =>
      shell(home, `echo ${command} | sftp -b - ${withKey} ${standby.address}`);

    assert.match(await ssh(third, "true"), /Permission denied/);
    assert.match(await ssh(standby, "true"), /this key only replicates/);
    assert.match(await ssh(standby, "btrfs all measure ../other"), /not a replication request/);

    if (name === "btrfs") {
      assert.match(await sftp("ls"), /Connection closed/);
    } else {
      assert.match(await sftp("ls /var/backups/restic"), /snapshots/);

      for (const path of ["/srv/local", "/proc/1", "/run/flotilla"]) {
        assert.match(await sftp(`ls ${path}`), /not found/);
      }

      assert.match(await sftp("mkdir /outside"), /Failure|denied/);
      await shell(standby, "mount -o remount,size=$(($(df -k --output=used /run | tail -n 1) + 1024))k /run");
      await shell(standby, "cat /dev/zero >/run/filler");

      const listing = await sftp("ls /var/backups/restic");
      await shell(standby, "rm /run/filler; mount -o remount,size=20% /run");
      assert.match(listing, /snapshots/, "the replica is served although /run is full");
    }

    const kept = `${withKey} -S /run/kept-${name} ${standby.address}`;
    await home.exec("systemd-run", "--collect", "--service-type=forking", "ssh", "-fNM", ...kept.split(" "));

    assert.is(await shell(home, "redis-cli SET k last"), "OK");
    await expect("move", service, third.address);
    assert.is(await shell(third, "redis-cli GET k"), "last");
    await expect("backup", "verify", service);

    await waitUntil(30_000, "the former key is revoked", async () =>
      /Permission denied/.test(await ssh(standby, "true")),
    );

    assert.match(await shell(home, `ssh -n ${kept} btrfs all list_names`), /this key has been revoked/);

    await expect("move", service, standby.address);
    await nextCopy(scene, service);
    await expect("backup", "restore", service, "--yes");
    assert.match(await expect("events"), `the missing writes are in the latest ${data}.before-*`);
    await expect("destroy", `${name}*`);

    for (const machine of rig.machines) {
      await waitUntil(
        10_000,
        `${machine.name} has no replication key`,
        async () => (await shell(machine, "grep -c flotilla-replication /root/.ssh/authorized_keys")) === "0",
      );
    }
  });
}

test("backup upgrade replaces a key for all machines, and keeps the snapshots", async () => {
  await shareCopyKey(rig, directory, "restrict");
  for (const [kind, port] of [
    ["btrfs", 6380],
    ["restic", 6381],
  ]) {
    const name = `old-${kind}`;
    const render = (template: string, ...sets: string[]) =>
      expect("render", template, ...[`name=${name}`, ...sets].map((set) => `--set=${set}`), "-o", directory);

    await render(
      "redis.service",
      "password=none",
      "mount=/srv/local",
      "local=yes",
      "restore=yes",
      `port=${port}`,
    );
    writeStoredFiles(directory, kind, { "app-redis": name });

    await expect("load", ...["", "-restore", "-backup"].map((part) => `${directory}/${name}${part}.service`));
    await expect("start", name);
  }

  const backUp = (name: string) =>
    waitUntil(
      60_000,
      `a backup of ${name}`,
      async () => (await scene.ctl(["backup", "run", name])).code === 0,
    );

  const firstSnapshot = async (name: string) =>
    JSON.parse(await expect("backup", "list", name, "--json")).snapshots[0].id;

  const names = ["old-btrfs", "old-restic"];
  for (const name of names) await backUp(name);

  const before = await Promise.all(names.map(firstSnapshot));
  assert.match((await scene.ctl(["list-units"])).stderr, "root on all machines");
  await expect("backup", "upgrade", "--yes");

  const [, key] = readFileSync(`${directory}/copy.key.pub`, "utf8").split(" ");
  for (const machine of rig.machines) {
    await machine.exec("sed", "-i", `\\|${key}|d`, "/root/.ssh/authorized_keys");
  }

  for (const name of names) await backUp(name);
  assert.equal(await Promise.all(names.map(firstSnapshot)), before);
  assert.equal(JSON.parse(await expect("backup", "upgrade", "--dry-run", "--json")), []);
});

test("a service with btrfs units changes to Data= with its data and snapshots", async () => {
  const redis = async (command: string) =>
    shell(await scene.home("old-btrfs.service"), `redis-cli -p 6380 ${command}`);
  const snapshots = async () =>
    JSON.parse(await expect("backup", "list", "old-btrfs", "--json")).snapshots.map(({ id }) => id);

  assert.is(await redis("SET k kept"), "OK");
  const [first] = await snapshots();
  await expect("stop", "old-btrfs");
  await expect("destroy", "old-btrfs-backup", "old-btrfs-restore");

  const sets = [
    "name=old-btrfs",
    "mount=/srv/local",
    "local=yes",
    "port=6380",
    "standby=btrfs",
    "password=none",
  ];
  await expect("start", "--replace", "redis.service.njk", ...sets.map((set) => `--set=${set}`));
  assert.is(await redis("GET k"), "kept");

  const standby = await nextCopy(scene, "old-btrfs.service", 90_000);
  assert.ok((await snapshots()).includes(first));
  await expect("move", "old-btrfs", standby.address);
  assert.is(await redis("GET k"), "kept");
});

test.run();
