import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { addBtrfsDisks, hasBtrfs } from "../fixtures/local-disks.ts";
import { openScene, startOf } from "../fixtures/scene.ts";

skipFileIf(hasBtrfs() ? undefined : "the kernel has no btrfs");
const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 15000\n", ["btrfs-progs"]);
const { rig, expect, refused, write, home } = scene;
await addBtrfsDisks(rig);

const sh = async (unit, script) => (await (await home(unit)).exec("sh", "-ec", script)).trim();
const restore = (...args) => expect("backup", "restore", "--yes", ...args);

function startFiles(name, user, start, ...options) {
  write(`${name}.env`, `RESTIC_PASSWORD=password-of-${name}`);

  const service = [
    "[Service]",
    `User=${user}`,
    `ExecStartPre=+/bin/sh -ec '${start}'`,
    "ExecStart=/bin/sleep infinity",
  ];

  return expect(
    "start",
    write(
      `${name}.service`,
      ...service,
      "[X-Flotilla]",
      `DataSecret=${name}.env`,
      "DataInterval=1h",
      ...options,
    ),
  );
}

test("files go from a repository to a service with another user and a btrfs standby, and survive its move", async () => {
  await startFiles(
    "live",
    "daemon",
    "install -do daemon /var/lib/live",
    "Data=/var/lib/live",
    "DataBackup=/srv/nas/backups/live",
  );

  await startFiles(
    "copy",
    "nobody",
    "test ! -e /srv/local/copy/poison; touch /srv/local/copy/started",
    "Data=/srv/local/copy",
    "DataStandby=btrfs",
  );

  await sh(
    "live.service",
    "cd /var/lib/live; head -c 30M /dev/urandom >big; ln big same; ln -s /etc/passwd link; chown -h daemon *",
  );

  await sh("copy.service", "echo old >/srv/local/copy/old");
  await expect("backup", "run", "live");

  const before = [
    await startOf(await home("live.service"), "live.service"),
    await expect("backup", "list", "live"),
  ];

  assert.match(
    await restore("live", "--into", "copy"),
    /^Restored snapshot \w+ of live.service into copy.service on /,
  );
  assert.equal(
    [await startOf(await home("live.service"), "live.service"), await expect("backup", "list", "live")],
    before,
  );
  assert.is(await sh("copy.service", "cat /srv/local/copy.before-*/old"), "old");
  assert.match(await expect("events"), /copy.service was restored from snapshot \w+ of live.service/);
  await expect("move", "copy.service");
  assert.is(
    await sh(
      "copy.service",
      "cd /srv/local/copy; stat -c '%n %U %h' big link /etc/passwd; ls old 2>/dev/null || md5sum big",
    ),
    `big nobody 2\nlink nobody 1\n/etc/passwd root 1\n${await sh("live.service", "cd /var/lib/live; md5sum big")}`,
  );
});

test("files come back from the btrfs standby", async () => {
  await sh("copy.service", "echo new >/srv/local/copy/new");
  await expect("backup", "run", "copy");

  await restore("copy", "--into", "live");
  assert.is(await sh("live.service", "stat -c %U /var/lib/live/new"), "daemon");
});

test("a directory on a mount is replaced, although the mount stops with its service", async () => {
  const mount = ["[Mount]", "What=/srv/nas/data", "Where=/mnt/shared", "Type=none", "Options=bind"];
  await expect("submit", write("mnt-shared.mount", ...mount));

  const needs = ["[Unit]", "Requires=mnt-shared.mount", "After=mnt-shared.mount"];
  const data = ["Data=/mnt/shared/shared", "DataBackup=/srv/nas/backups/shared"];
  await startFiles(
    "shared",
    "root",
    "mkdir -p /mnt/shared/shared; touch /mnt/shared/shared/started",
    ...data,
    ...needs,
  );

  await restore("live", "--into", "shared");
  assert.is(await sh("shared.service", "cat /mnt/shared/shared/new"), "new");
  assert.is((await scene.unit("mnt-shared.mount")).desired, "inactive");
  await expect("destroy", "shared", "mnt-shared.mount");
});

test("a copy that does not start or does not fit leaves the previous data", async () => {
  await sh("live.service", "touch /var/lib/live/poison");
  await expect("backup", "run", "live");

  await sh("copy.service", "echo mine >/srv/local/copy/mine");

  const attempt = async () =>
    (await refused("backup", "restore", "live", "--into=copy", "-y", "--timeout=40")).stderr;

  assert.match(await attempt(), "copy.service has its previous data");

  const state =
    "systemctl is-active copy; cat /srv/local/copy/mine; find /srv/local -maxdepth 1 -name '*.incoming-*'";
  assert.is(await sh("copy.service", state), "active\nmine");

  await sh(
    "copy.service",
    "sync -f /srv/local; fallocate -l $(($(df -B1 --output=avail /srv/local | tail -n 1) - 60000000)) /srv/local/filler",
  );

  assert.match(await attempt(), /not enough space for the copy.*MiB required/);
  assert.is(await sh("copy.service", `rm /srv/local/filler; ${state}`), "active\nmine");
  await expect("destroy", "copy");
});

test("files go from a plain directory into the pool, to a dynamic user, and back", async () => {
  const clusterFile = `${rig.directory}/operator/cluster.toml`;
  writeFileSync(clusterFile, `pool = { size = "1G" }\n${readFileSync(clusterFile, "utf8")}`);
  await expect("bootstrap", clusterFile, "--yes");

  const dynamic = [
    "[Service]",
    "DynamicUser=yes",
    "StateDirectory=pooled",
    "ExecStartPre=/bin/touch /var/lib/pooled/written",
  ];

  await startFiles("pooled", "pooled", "true", "Data=/var/lib/pooled", "DataStandby=yes", ...dynamic);
  await restore("live", "--into", "pooled");
  await expect("move", "pooled.service");
  assert.is(
    await sh("pooled.service", "cd /var/lib/pooled/; stat -fc %T .; cat new; echo pooled >new"),
    "btrfs\nnew",
  );
  await expect("backup", "run", "pooled");

  await restore("pooled", "--into", "live");
  assert.is(await sh("live.service", "cd /var/lib/live; cat new; stat -c %U written"), "pooled\ndaemon");
  await expect("destroy", "pooled");
});

test("several directories of a standby are matched in order, and the target's restore hook runs", async () => {
  for (const [name, standby, ...directories] of [
    ["two", "restic", "/srv/b", "/srv/a"],
    ["pair", "btrfs", "/srv/x", "/srv/y"],
  ]) {
    const fill = directories.map((directory) => `echo ${directory} >>${directory}/log`).join("; ");
    const options = [
      `DataBackup=/srv/nas/backups/${name}`,
      `DataStandby=${standby}`,
      `DataHook=restore echo hook of ${name} >>log`,
    ];

    await startFiles(name, "root", fill, ...directories.map((directory) => `Data=${directory}`), ...options);
  }

  await expect("backup", "run", "two");
  await restore("two", "--standby", "--into", "pair");

  assert.is(
    await sh("pair.service", "cat /srv/x/log /srv/y/log | xargs"),
    "/srv/b hook of pair /srv/x /srv/a /srv/y",
  );
});

test.run();
