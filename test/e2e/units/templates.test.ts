import "../../features.ts";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { listTemplates } from "../../../src/template/find.ts";
import { exampleUnit, needsCluster } from "../../../src/template/render.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

// Runs the commands that `flotillactl templates NAME` prints on machines without a cluster, reboots them, and uses the units.

const rig = await openTestRig(import.meta.url, {
  machines: 2,
  packages: ["postgresql", "mariadb-server", "glusterfs-server"],
  binds: [
    { from: fileURLToPath(new URL("../../..", import.meta.url)), to: "/opt/flotilla", isReadOnly: true },
    { from: "/dev/fuse", to: "/dev/fuse", isReadOnly: false },
  ],
});

const [m1, m2] = rig.machines;
const shell = (machine, script) => machine.exec("sh", "-ec", script);
const templates = (await listTemplates()).filter((template) => !needsCluster(template));

async function eventually(machine, script) {
  for (let attempt = 0; attempt < 60; attempt++) {
    if (
      await shell(machine, script).then(
        () => true,
        () => false,
      )
    ) {
      return;
    }

    await sleep(1000);
  }

  await shell(machine, `${script} || { systemctl list-jobs; journalctl -b -n 40 -p warning; exit 1; } >&2`);
}

const restic = "RESTIC_PASSWORD=by-hand restic -r /srv/nas/backups";
const psql = "runuser -u postgres -- psql -Atc";

/**
 * In the order of installation. `prepare` provides what the template needs, and `edit` adapts the example to the rig. `write`
 * runs before the reboot, and `read` after it.
 */
const cases = [
  {
    name: "nfs.mount",
    // The rig has a stand-in for mount.nfs, because the host's kernel may have no NFS.
    prepare: "mkdir -p /srv/nas/srv/data/shared; echo 127.0.0.1 nas.example.org >>/etc/hosts",
    write: "echo nfs >/mnt/nfs/it",
    read: "grep nfs /mnt/nfs/it && cmp /mnt/nfs/it /srv/nas/srv/data/it",
  },
  {
    name: "bind.mount",
    edit: ["/srv/nas/data", "/mnt/nfs/shared"],
    write: "echo bind >/mnt/data/it",
    read: "grep bind /mnt/data/it && cmp /mnt/data/it /srv/nas/srv/data/shared/it",
  },
  { name: "redis.service", write: "redis-cli SET a 1 | grep OK", read: "redis-cli GET a | grep -x 1" },
  {
    name: "redis.service",
    edit: [/--set mount=.*=yes(.*)app-redis/s, "--set name=mounted --set port=6390$1mounted"],
    write: "redis-cli -p 6390 SET a 2 | grep OK",
    read: "redis-cli -p 6390 GET a | grep -x 2",
  },
  {
    name: "postgresql.service",
    write: `${psql} 'CREATE TABLE t AS SELECT 42'`,
    read: `${psql} 'TABLE t' | grep -x 42`,
  },
  {
    name: "mariadb.service",
    write: "mariadb -e 'CREATE DATABASE d; CREATE TABLE d.t AS SELECT 42 AS n'",
    read: "mariadb -Ne 'SELECT n FROM d.t' | grep -x 42",
  },
  {
    name: "backup.service",
    prepare: `umask 077; echo RESTIC_PASSWORD=by-hand >/etc/restic.env; ${restic} init`,
    write: `${restic} snapshots --json | grep short_id`,
  },
  { name: "restore.service" },
  {
    name: "backup.timer",
    read: `touch /var/lib/app-redis-data/rebooted; ${restic} --no-lock ls latest | grep rebooted`,
  },
  { name: "redis-sentinel.service", on: m2, read: "redis-cli -p 26379 SENTINEL CKQUORUM redis | grep ^OK" },
  {
    name: "redis@.service",
    on: m2,
    write: "redis-cli SET a 3 | grep OK",
    read: "redis-cli ROLE | grep -x master && redis-cli GET a | grep -x 3",
  },
  { name: "instance@.service", on: m2, read: "journalctl -b -u hello@1.service | grep 'hello from 1'" },
  { name: "gluster-brick.service", on: m2, read: "systemctl is-active gluster-brick.service" },
  {
    name: "gluster-volume.service",
    on: m2,
    edit: [/(--set bricks=\S+ )+/, `--set bricks=${m2.address}:/srv/nas/brick --set force=yes `],
  },
  {
    name: "gluster.mount",
    on: m2,
    write: "echo gluster >/mnt/gluster/it",
    read: "grep gluster /mnt/gluster/it && cmp /mnt/gluster/it /srv/nas/brick/it",
  },
  // This deploys to a cluster, so it is only installed.
  { name: "apply.service", on: m2, edit: [/&&.*/, ""] },
  { name: "apply.timer", on: m2, read: "journalctl -b -u apply.service | grep Starting" },
];

test.before(async () => {
  for (const machine of rig.machines) await shell(machine, "ln -s /opt/flotilla/bin/flotillactl /usr/bin/");
});

test("every template for plain systemd has a case", () => {
  assert.equal([...new Set(cases.map(({ name }) => name))].sort(), templates.map(({ name }) => name).sort());
});

for (const { name, on = m1, prepare, edit = ["", ""], write } of cases) {
  test(`the printed commands install ${name}`, async () => {
    if (prepare) await shell(on, prepare);
    const [, commands] = (await shell(on, `flotillactl templates ${name}`)).split("without a cluster:\n");
    assert.not.match(await shell(on, `exec 2>&1; ${commands.replace(...edit)}`), "only a cluster");
    if (write) await eventually(on, write);
  });
}

test("systemd-analyze accepts the units together", async () => {
  for (const machine of rig.machines) {
    const own = templates.filter((one) =>
      cases.some(({ name, on = m1 }) => name === one.name && on === machine),
    );

    const output = await shell(
      machine,
      `systemd-analyze verify --man=no ${own.map(exampleUnit).join(" ")} 2>&1 || true`,
    );
    assert.equal(
      output.split("\n").filter((line) => line !== "" && !line.includes("drbdadm is not executable")),
      [],
    );
  }
});

test("the machines reboot without an ordering cycle", async () => {
  await Promise.all(rig.machines.map((machine) => machine.reboot()));
  for (const machine of rig.machines) {
    assert.not.match(await shell(machine, "journalctl -b _PID=1"), "ordering cycle");
  }
});

for (const { name, on = m1, read } of cases) {
  if (read) test(`${name} works after the reboot`, () => eventually(on, read));
}

test("restore.service brings lost data back", async () => {
  await shell(m1, "systemctl stop app-redis-backup.timer app-redis-backup.service app-redis.service");
  await shell(
    m1,
    "rm -r /var/lib/app-redis-data; systemctl start app-redis-restore.service app-redis.service",
  );

  await eventually(m1, "redis-cli GET a | grep -x 1");
});

test.run();
