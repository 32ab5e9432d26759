import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnitWith } from "../../../src/core/unit/unit.ts";
import { derivedUnitsFor } from "../../../src/features/datasets/scripts/derived-units.ts";
import { withSuppliedPrograms } from "../../../src/features/datasets/scripts/supplied-programs.ts";
import { listingScript } from "../../../src/features/owners/scripts/hooks.ts";
import { shellScript } from "../../../src/util/shell-script.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

// The scripts that examine a service's data or dump them after a stop, on a machine without Flotilla.

const rig = await openTestRig(import.meta.url, { machines: 1, packages: ["mariadb-server"] });
const [machine] = rig.machines;
const shell = async (script, ...args) => (await machine.exec("sh", "-ec", script, "sh", ...args)).trim();

const install = (unit, lines) =>
  shell('printf "[Service]\\n%s\\n" "$2" >"/run/systemd/system/$1"; systemctl daemon-reload', unit, lines);

test("only writes after the stop of the previous program count as a change", async () => {
  const release = async (command) => {
    const since = await shell("date +%s.%N");
    const lines =
      "StateDirectory=app\nRestart=always\nRestartSec=1\nExecStopPost=/bin/sh -c '[ $$SERVICE_RESULT != success ] || date >>/var/lib/app/log'";
    await install("app.service", `${lines}\nExecStart=/bin/sh -c '${command}'`);
    await shell("systemctl restart app; sleep 4; journalctl --sync");
    return shell(
      shellScript("features/rollouts/scripts/find-change.sh"),
      "app.service",
      since,
      "/var/lib/app",
      "/missing",
    );
  };

  await release("exec sleep 999");
  assert.is(await release("exit 1"), "");
  await release("exec sleep 999");
  assert.match(
    await release("[ -e /var/lib/app/schema ] || touch /var/lib/app/schema; exit 1"),
    "/var/lib/app",
  );
  await shell("systemctl stop app");
});

test("a detached container is recognized, but a chroot is not", async () => {
  await shell("mkdir -p /srv/data /srv/root; chown mysql: /srv/data");
  const owners = () => shell(listingScript, "list_owners", "other.service", "/srv/data", "");

  const detach = (name, options) =>
    shell(`systemd-run --unit=${name} unshare --mount ${options} sh -ec '
        mount -t tmpfs none /srv/root; cd /srv/root; mkdir usr data; ln -s usr/bin usr/lib usr/lib64 .
        mount --bind /usr usr; mount --bind /srv/data data; exec chroot . sh -c ": >/data/${name}; exec sleep 999"'
      timeout 60 sh -c 'until [ -e /srv/data/${name} ]; do sleep 0.2; done'`);

  await detach("jail", "");
  assert.match(await owners(), /^passwd:mysql:\d+$/m);
  await detach("container", "--pid --fork");
  assert.is(await owners(), "container");
});

test("on shared storage, only the service's own users with files count", async () => {
  await install(
    "broker.service",
    "Type=forking\nExecStart=/bin/sh -c 'setpriv --reuid=mysql setsid -f sleep 999; setpriv --reuid=daemon setsid -f sleep 999'",
  );
  await shell(
    "systemctl start broker; mkdir -p /srv/shared/a /srv/shared/b; chown mysql /srv/shared/a; chown mail /srv/shared/b",
  );
  assert.match(
    await shell(listingScript, "list_users", "broker.service", "/srv/shared"),
    /^passwd:mysql:\d+$/,
  );
});

test("a stopped MariaDB is dumped with its last rows, and starts again", async () => {
  const options = "Data=/var/lib/db\nDataKind=mariadb\nDataStandby=yes";
  const service = parseUnitWith("db.service", `[Service]\nExecStart=/bin/db\n[X-Flotilla]\n${options}\n`, []);
  const [, backup] = derivedUnitsFor(service, { paths: { directory: "/var/lib/db" }, standby: "restic" });
  assert.ok(backup.flotilla.backup.isForStopped);

  await install(
    "db.service",
    "Type=notify\nUser=mysql\nRuntimeDirectory=mysqld\nTimeoutSec=300\nExecStart=/usr/sbin/mariadbd --datadir=/var/lib/db/data",
  );
  await shell(`install -d -o mysql -g mysql /var/lib/db; mariadb-install-db --user=mysql --datadir=/var/lib/db/data --skip-test-db
    systemctl start db; mariadb -e "CREATE DATABASE shop; CREATE TABLE shop.t (a TEXT); INSERT INTO shop.t VALUES ('last-row')"
    systemctl stop db`);

  const [program] = withSuppliedPrograms({ name: backup.name, text: backup.text }).record.files;
  await shell('BACKUP_DIRECTORY=/var/lib/db sh -ec "$1" sh hook mariadb stopped', program.text);
  assert.match(await shell("cat /var/lib/db/dump.sql"), /last-row.*Dump completed/s);
  assert.is(await shell("systemctl start db; mariadb -Ne 'SELECT a FROM shop.t'"), "last-row");
});

test.run();
