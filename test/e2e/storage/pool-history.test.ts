import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { nextCopy } from "../fixtures/local-disks.ts";
import { bootstrapWithPool, poolPackages } from "../fixtures/pool.ts";

const SERVICE = "db.service";
const FILE = "/srv/db/file";
const COPIES = `/var/lib/flotilla-pool/${SERVICE}.copies`;

const rig = await openTestRig(import.meta.url, { machines: 3, packages: poolPackages });
const cluster = await bootstrapWithPool(rig, "1G", 'pool_interval = "3s"\n[lease]\nttl_ms = 8000\n');

const units = {
  [SERVICE]: `[Service]\nExecStart=/bin/sh -c 'touch ${FILE}; exec sleep infinity'
[X-Flotilla]\nData=/srv/db\nDataStandby=yes\nFailoverDelay=0\n`,
  "web.service": `[Unit]\nRequires=${SERVICE}\nAfter=${SERVICE}
[Service]\nExecStartPre=/bin/sh -c 'sleep 12; echo started >${FILE}'\nExecStart=/bin/sleep infinity\n`,
};

for (const [name, text] of Object.entries(units)) writeFileSync(`${rig.directory}/${name}`, text);
await cluster.expect("start", ...Object.keys(units).map((name) => `${rig.directory}/${name}`));
const home = await cluster.home(SERVICE);
const standby = await nextCopy(cluster, SERVICE);

const shell = async (machine, script) => (await machine.exec("sh", "-ec", script)).trim();

const versionsOn = async (machine) =>
  (await shell(machine, `grep -hc . ${COPIES}/[0-9]*/data${FILE} || true`)).split("\n");

const listed = async () =>
  JSON.parse(await cluster.expect("backup", "list", SERVICE, "--json")).snapshots.map(({ id }) => id);

test("the first replication waits for the units that are starting", async () => {
  assert.equal(await versionsOn(standby), ["1"]);
  await cluster.expect("destroy", "web.service");
});

test("unchanged data count as copied, without a snapshot or a line in the journal", async () => {
  const journal = () => home.exec("journalctl", "-u", `flotilla-backup@${SERVICE}`);
  const before = await journal();
  await nextCopy(cluster, SERVICE);
  assert.is(await journal(), before);

  await shell(home, `echo more >>${FILE}`);
  await nextCopy(cluster, SERVICE);
  assert.equal(await versionsOn(standby), ["1", "2"]);

  await cluster.expect("backup", "run", SERVICE);
  assert.equal(await versionsOn(standby), ["1", "2", "2"]);
});

test("the service continues although every run is killed during its pause", async () => {
  const group = `$(findmnt -fnt cgroup2 -o TARGET)$(systemctl show -P ControlGroup ${SERVICE})`;
  const freezer = await shell(home, `echo "${group}/cgroup.freeze"`);
  const killer = `#!/bin/sh
[ "$2" != snapshot ] || { cat ${freezer} >/run/at-kill; systemctl kill -s KILL flotilla-backup@${SERVICE}; exit 1; }
exec /usr/bin/btrfs "$@"`;

  await home.exec("sh", "-ec", 'echo "$1" >"$0"; chmod +x "$0"', "/usr/local/bin/btrfs", killer);
  await shell(home, `: >/run/at-kill; touch ${FILE}`);
  await waitUntil(
    50_000,
    "the service is thawed after a kill",
    async () => (await shell(home, `cat /run/at-kill ${freezer}`)) === "1\n0",
  );

  await shell(home, "rm /usr/local/bin/btrfs");
  await nextCopy(cluster, SERVICE);
});

test("after a failover, earlier snapshots are listed and restored from any machine", async () => {
  const earlier = await listed();
  await home.vanish();

  await waitUntil(
    90_000,
    "the service fails over",
    async () => (await cluster.home(SERVICE).catch(() => home)) === standby,
  );

  await nextCopy(cluster, SERVICE, 90_000);
  assert.equal((await listed()).slice(0, earlier.length), earlier);

  await cluster.expect("backup", "verify", SERVICE, "--snapshot", earlier[1]);

  await shell(
    standby,
    `btrfs subvolume delete ${COPIES}/*_${earlier[0]}_*/data; rmdir ${COPIES}/*_${earlier[0]}_*`,
  );

  await home.boot();
  await waitUntil(90_000, "the former machine is searched", async () =>
    (await listed().catch(() => [])).includes(earlier[0]),
  );

  await cluster.expect("backup", "restore", SERVICE, "--snapshot", earlier[0], "--yes");
  assert.is(await shell(standby, `cat ${FILE}`), "started");
  assert.is((await versionsOn(await nextCopy(cluster, SERVICE))).at(-1), "1");
});

test("an orderly reboot soon after a move takes the last write to another machine", async () => {
  await cluster.expect("move", SERVICE);
  const machine = await cluster.home(SERVICE);
  const target = await nextCopy(cluster, SERVICE);
  await shell(machine, `echo last >${FILE}; systemd-run --on-active=0 systemctl reboot`);

  await waitUntil(
    60_000,
    "the standby has taken over",
    async () => (await shell(target, `cat ${FILE} || true`)) === "last",
  );
});

test.run();
