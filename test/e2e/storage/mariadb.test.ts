import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene } from "../fixtures/scene.ts";

const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 15000\n", ["mariadb-server"]);
const { expect, rig } = scene;
const service = "db.service";
const directory = "/var/lib/db-data";
const units = `${rig.directory}/units`;

async function render(...sets) {
  const all = ["local=yes", "mount=/var/lib", ...sets].flatMap((set) => ["--set", set]);
  await expect("render", "mariadb.service", ...all, "-o", units);
}

const sql = async (text) => (await (await scene.home(service)).exec("mariadb", "-Ne", text)).trim();
const rows = () => sql("SELECT GROUP_CONCAT(n ORDER BY n) FROM shop.orders");

const untilActive = (unit) =>
  waitUntil(180_000, `${unit} runs`, async () => (await scene.whereActive(unit)).length === 1);

test("a power cut during the initialization leaves no incomplete database", async () => {
  const leader = await scene.leader();
  const machine = rig.machines.find((other) => other !== leader);
  const shell = (script) => machine.exec("sh", "-ec", script);

  const sets = [
    "name=cut",
    "local=yes",
    "mount=/var/lib/a b",
    "port=3307",
    "arguments=--innodb-page-size=8k",
  ];

  const text = await expect("render", "mariadb.service", ...sets.flatMap((set) => ["--set", set]));
  await machine.exec("sh", "-c", 'printf %s "$0" >/etc/systemd/system/cut.service', text);

  await shell(`systemctl start --no-block cut
    timeout 60 sh -c 'until [ -e /var/lib/a?b/cut-data/data.new/mysql/db.frm ]; do sleep 0.01; done'
    systemctl kill --signal=STOP cut; sync -f /var/lib`);

  await machine.kill();
  await machine.boot();
  assert.is(await shell("ls /var/lib/a?b/cut-data"), "data.new\n");

  await shell("systemctl start cut");
  const query = "SELECT @@innodb_page_size, COUNT(*) > 0 FROM mysql.help_topic";
  assert.is(await shell(`mariadb -S /run/mysqld/mysqld-3307.sock -Ne '${query}'`), "8192\t1\n");

  // A damaged database is not initialized again.
  await shell("systemctl stop cut; rm -r /var/lib/a?b/cut-data/data/mysql; ! systemctl start cut");
  await shell("systemctl stop cut; test -s /var/lib/a?b/cut-data/data/ibdata1; journalctl --sync");
  assert.match(await shell("journalctl -u cut"), "has no system tables");
  await scene.untilWhole();
});

test("a new database admits only local system users", async () => {
  scene.write("restic.env", "RESTIC_PASSWORD=test-password");
  await render("name=db", "backup=/srv/nas/backups/db", "interval=1h");
  await expect("start", `${units}/${service}`);
  assert.is(await sql("SELECT DISTINCT host FROM mysql.user"), "localhost");

  const home = await scene.home(service);
  for (const login of ["mariadb -h 127.0.0.1 -u root", "runuser -u ops -- mariadb -u root"]) {
    assert.match(await home.exec("sh", "-c", `! ${login} -e 'DO 1' 2>&1`), /denied|not allowed/);
  }

  assert.is(await home.exec("stat", "-Lc", "%a %U", directory), "700 mysql\n");
});

test("a planned move loses nothing, also if mysql has another uid there", async () => {
  await sql("CREATE DATABASE shop; CREATE TABLE shop.orders (n INT); INSERT INTO shop.orders VALUES (1)");
  const home = await scene.home(service);
  const target = rig.machines.find((other) => other !== home);
  await target.exec("usermod", "--uid=777", "mysql");
  await expect("move", service, target.name);
  assert.is(await rows(), "1");
});

test("after the loss of its machine it starts from the latest backup", async () => {
  await sql("INSERT INTO shop.orders VALUES (2)");
  await expect("backup", "run", service);

  await (await scene.home(service)).vanish();
  await untilActive(service);
  assert.is(await rows(), "1,2");
});

test.run();
