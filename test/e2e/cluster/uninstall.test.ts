import { test } from "uvu";
import * as assert from "uvu/assert";
import { openPostgresql, queryPostgresql } from "../../tools/demo/postgresql.ts";
import { bootstrapCluster, unitFile } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { postgresqlPackages, postgresqlPrograms } from "../fixtures/postgresql.ts";
import { sqlOn, TRUST, untilInSync } from "../fixtures/replica-set.ts";
import { openScene } from "../fixtures/scene.ts";

const scene = await openScene(import.meta.url, "", postgresqlPackages);
const { rig, write, expect, whereActive, onAll } = scene;
const clusterFile = `${rig.directory}/operator/cluster.toml`;
const floating = rig.hostAddress.replace(/\d+$/, "50");
const LIMIT_MS = 60_000;

/** The units that carry the address of the database are kept with it. */
const traces = () =>
  onAll(`ls -d /opt/flotilla /etc/flotilla /run/flotilla /usr/local/bin/flotilla* /run/systemd/system/flotilla* 2>/dev/null
    systemctl list-units --no-legend --state=active 'flotilla*' | grep -v 'flotilla-address@\\|flotilla-primary@'; grep -s flotilla ~/.ssh/authorized_keys; true`);

const count = async () => {
  const socket = await openPostgresql(floating, "postgres");
  return queryPostgresql(socket, "INSERT INTO kept VALUES (1); SELECT count(*) FROM kept").finally(() =>
    socket.destroy(),
  );
};

/** Delays the early boot, and lets the machine get its own address late, as with DHCP. */
const slowDownBoot = (machine) =>
  machine.exec(
    "sh",
    "-ec",
    `cd /etc/systemd/system; mkdir systemd-tmpfiles-setup.service.d systemd-networkd.service.d
    printf '[Service]\\nExecStartPre=sleep 4\\n' >systemd-tmpfiles-setup.service.d/slow.conf
    printf '[Service]\\nType=simple\\nExecStart=\\nExecStart=!!sh -c "sleep 2; exec /lib/systemd/systemd-networkd"\\n' >systemd-networkd.service.d/slow.conf
    systemctl -q enable systemd-networkd-wait-online.service`,
  );

test("an unreachable machine prevents the uninstallation", async () => {
  const [, , absent] = rig.machines;
  absent.partition();

  assert.match(
    (await scene.refused("uninstall", clusterFile, "--yes").finally(absent.heal)).stderr,
    "nothing was changed",
  );
  await scene.untilWhole();
});

test("with --keep-services, each service continues on its machine alone, also after a reboot", async () => {
  write("pg_hba.conf", ...TRUST);
  const programs = await postgresqlPrograms(rig.machines[0]);
  const settings = [
    "name=db",
    "hba=pg_hba.conf",
    `programs=${programs}`,
    `address=${floating}/24`,
    "clients=any",
  ];
  await expect(
    "render",
    "postgresql@.service",
    ...settings.map((one) => `--set=${one}`),
    "-o",
    `${rig.directory}/units`,
  );

  write("app", "#!/bin/sh", 'test "$TOKEN" = secret && exec sleep infinity');
  write("app.env", "TOKEN=secret");

  const service = ["[Service]", "EnvironmentFile=%t/flotilla-files/%n/app.env", `ExecStart=\${ARTIFACT}`];
  write("app.service", ...service, "[X-Flotilla]", "Artifact=app", "Secret=app.env", "After=db@.service");
  await expect("apply", `${rig.directory}/units`);
  await expect("start", unitFile("mnt-data.mount"), unitFile("app-redis.service"));

  const { primary } = await untilInSync(scene);
  await sqlOn(primary.host, "CREATE TABLE kept AS SELECT 1");

  const units = ["app.service", "app-redis.service", "mnt-data.mount"];
  const homes = await Promise.all(units.map(whereActive));

  await expect("uninstall", clusterFile, "--keep-services", "--yes");

  for (const rows of ["2", "3"]) {
    await waitUntil(LIMIT_MS, "the database commits", async () => (await count().catch(() => "")) === rows);
    assert.equal(await Promise.all(units.map(whereActive)), homes);
    assert.equal(
      await Promise.all(
        rig.machines.map((machine) => machine.exec("sh", "-c", "pgrep -c -f 'bin/postgre[s]' || :")),
      ),
      rig.machines.map((machine) => `${Number(machine === primary.host)}\n`),
    );
    assert.is(await traces(), "");

    if (rows === "3") break;

    await slowDownBoot(primary.host);
    for (const machine of rig.machines) await machine.reboot();
    await onAll("systemctl is-system-running --wait; true");
  }
});

test("the machines can form a new cluster, whose uninstallation stops its units and keeps their data", async () => {
  const [m1] = rig.machines;
  const shell = (script) => m1.exec("sh", "-ec", script);
  await shell(`mkdir -p /srv/state /srv/backups /var/lib/flotilla /opt/flotilla/backups; echo mine >/srv/backups/file
    mount --bind /srv/state /var/lib/flotilla; mount --bind /srv/backups /opt/flotilla/backups`);

  const cluster = await bootstrapCluster(rig);
  const unit = write(
    "diary.service",
    "[Service]",
    "StateDirectory=diary",
    "ExecStart=/bin/sh -c 'echo dear >/var/lib/diary/log; exec sleep infinity'",
    "[X-Flotilla]",
    "Exclusive=yes",
  );

  await cluster.expect("start", unit);
  const home = await cluster.home("diary.service");
  await cluster.expect("uninstall", clusterFile, "--yes");
  assert.is(await shell("cat /opt/flotilla/backups/file; ls -A /var/lib/flotilla"), "mine\n");
  assert.is(await shell("ls /var/lib/flotilla.uninstalled-*/identity.json | wc -l"), "2\n");

  await shell("umount /opt/flotilla/backups; rmdir /opt/flotilla/backups /opt/flotilla");
  assert.equal([await whereActive("diary.service"), await traces()], [[], ""]);
  assert.is(await home.exec("cat", "/var/lib/diary/log"), "dear\n");
  assert.is((await whereActive("app.service")).length, 1, "the services of the first cluster are left alone");
});

test.run();
