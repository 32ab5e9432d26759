import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { backupCommand } from "../../../src/features/datasets/scripts/backup-commands.ts";
import { renderArgument } from "../../../src/template/settings.ts";
import { command } from "../../tools/rig/command.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { createVolumeImage, detachLeftDevices } from "../fixtures/volume-image.ts";

// What makes a copy fit to be restored (templates/hooks), with the real services, by hand on a machine without Flotilla.

const rig = await openTestRig(import.meta.url, { machines: 1, packages: ["mariadb-server"] });
const [machine] = rig.machines as [Machine];
const shell = (script: string, ...args: string[]) => machine.exec("sh", "-ec", script, "sh", ...args);
const image = createVolumeImage(`${rig.storage.directory}/volumes/db.img`, "128M");

/** Renders a template with shipped hooks, and gives the unit to the machine's systemd. */
async function install(template: string, hook: string, ...sets: string[]): Promise<string> {
  const common = ["environment_file=/etc/restic.env", ...sets];
  const { name, text } = await renderArgument(template, common, `hooks/${hook}.toml`);
  await write(name, text);
  return text;
}

async function write(unit: string, text: string): Promise<void> {
  await shell('printf %s "$2" >"/etc/systemd/system/$1"; systemctl daemon-reload', unit, text);
}

const restic = (repository: string, ...args: string[]) =>
  shell('RESTIC_PASSWORD=by-hand restic --repo "$@"', `/srv/nas/${repository}`, ...args);

const resultOf = async (unit: string) =>
  (await machine.exec("systemctl", "show", "-P", "Result", unit)).trim();

const run = (unit: string) =>
  shell(
    'systemctl start "$1" || { journalctl -u "*-restore.service" -u "*-backup.service" -n 20 -o cat >&2; exit 1; }',
    unit,
  );

/** Runs the command of `backup verify`. */
const verify = (name: string) =>
  machine.exec(
    ...backupCommand(
      `${name}-backup.service`,
      { do: "verify", snapshot: "latest", restore: `${name}-restore.service` },
      120,
    ),
  );

const redisOn = (directory: string, ...more: string[]) =>
  `[Service]\nExecStartPre=/bin/mkdir -p ${directory}\nExecStart=/usr/bin/redis-server --dir ${directory} --save "" ${more.join(" ")}\n`;

const untilRedis = () =>
  waitUntil(10_000, "redis answers", () =>
    machine.exec("redis-cli", "PING").then(
      (said) => said.includes("PONG"),
      () => false,
    ),
  );

test.before(async () => {
  await shell("umask 077; echo RESTIC_PASSWORD=by-hand >/etc/restic.env");
});

test("redis with dumps alone: BGSAVE, and what was written before it is in the copy", async () => {
  await write("cache.service", redisOn("/var/lib/cache", "--appendonly no"));
  await restic("cache", "init");

  const sets = ["name=cache", "directory=/var/lib/cache", "repository=/srv/nas/cache"];
  await install("backup.service", "redis-bgsave", ...sets);
  await machine.exec("systemctl", "start", "cache.service");
  await untilRedis();
  await machine.exec("redis-cli", "SET", "a", "1");
  await run("cache-backup.service");
  assert.match(await verify("cache"), "1 keys");

  // A dump that cannot be written is no backup.
  await shell("rm /var/lib/cache/dump.rdb; mkdir -p /var/lib/cache/dump.rdb/x");
  await shell("! systemctl start cache-backup.service");
  await machine.exec("systemctl", "stop", "cache.service");
});

test("redis with an append-only file: it is not rewritten meanwhile, and is so again afterwards", async () => {
  await write("log.service", redisOn("/var/lib/log-data", "--appendonly yes"));
  await restic("log", "init");

  const sets = ["name=log", "directory=/var/lib/log-data", "repository=/srv/nas/log"];
  await install("backup.service", "redis-aof", ...sets);
  await machine.exec("systemctl", "start", "log.service");
  await untilRedis();
  await machine.exec("redis-cli", "SET", "a", "1");
  await run("log-backup.service");
  assert.match(await verify("log"), "1 keys");

  const asked = ["CONFIG", "GET", "auto-aof-rewrite-percentage"];
  assert.match(await machine.exec("redis-cli", ...asked), "100");
  await machine.exec("systemctl", "stop", "log.service");
});

test("the shipped redis opens data of root, writes nowhere else, and its hook finds its port", async () => {
  const start = async (user: string) => {
    const sets = ["name=other", "mount=/var/lib", "local=yes", "port=6380", `user=${user}`, "password=none"];
    await write(
      "other.service",
      (await renderArgument("redis.service", [...sets, "arguments=--enable-protected-configs yes"])).text,
    );

    await shell(
      "systemctl restart other; timeout 20 sh -c 'until redis-cli -p 6380 PING | grep PONG; do sleep 0.1; done'",
    );
  };

  const ask = async (words: string) => (await shell(`redis-cli -p 6380 ${words}`)).trim();

  // The machine has no user "absent".
  for (const [count, user] of ["root", "absent", "redis"].entries()) {
    await start(user);
    assert.is(await ask("INCR starts"), String(count + 1));
  }

  assert.is(await shell('stat -c %U "/proc/$(systemctl show -P MainPID other)"'), "redis\n");
  await restic("other", "init");

  await install(
    "backup.service",
    "redis-aof",
    "name=other",
    "directory=/var/lib/other-data",
    "repository=/srv/nas/other",
  );

  await run("other-backup.service");
  assert.match(await ask("INFO commandstats"), "config|set:calls=2");

  await shell("mkdir -m 777 /var/lib/open");
  assert.is(await ask("CONFIG SET dir /var/lib/open"), "OK");
  assert.match(await ask("SAVE"), "ERR");
  await shell("systemctl stop other");
});

test("MariaDB: the dump is saved, and becomes a database where all was lost", async () => {
  const directory = "/var/lib/app-db";
  const sets = ["name=app-db", `directory=${directory}`, "repository=/srv/nas/db"];

  const unit = [
    "[Unit]\nRequires=app-db-restore.service\nAfter=app-db-restore.service\n[Service]\nType=notify\nUser=mysql\nRuntimeDirectory=mysqld",
    `ExecStartPre=+/bin/sh -ec 'mkdir -p ${directory}; chown mysql: ${directory}; [ -d ${directory}/data/mysql ] || mariadb-install-db --user=mysql --datadir=${directory}/data --skip-test-db'`,
    `ExecStart=/usr/sbin/mariadbd --datadir=${directory}/data\nTimeoutStartSec=120`,
  ];

  await write("app-db.service", `${unit.join("\n")}\n`);
  await install("restore.service", "mariadb-load", ...sets);
  await install("backup.service", "mariadb-dump", ...sets);
  await restic("db", "init");
  await run("app-db.service");

  const sql = (text: string) => machine.exec("mariadb", "-N", "-e", text);
  await sql(
    "CREATE DATABASE story; CREATE TABLE story.visits (seen BIGINT) ENGINE=InnoDB; INSERT INTO story.visits VALUES (7)",
  );

  await sql("CREATE USER visitor@'%' IDENTIFIED BY 'x'");
  await run("app-db-backup.service");
  assert.match(await verify("app-db"), /Dump completed.*tables/s);

  const saved = await restic("db", "ls", "latest");
  assert.match(saved, `${directory}/dump.sql`);
  assert.not.match(saved, "ibdata1");

  await machine.exec("systemctl", "stop", "app-db.service");
  await shell(`rm -rf ${directory}`);
  await run("app-db.service");
  assert.is((await sql("SELECT seen FROM story.visits")).trim(), "7");
  assert.is((await sql("SELECT user FROM mysql.user WHERE user = 'visitor'")).trim(), "visitor");
  await machine.exec("systemctl", "stop", "app-db.service");
});

test("MariaDB: a command in the dump runs without root's privileges and credentials", async () => {
  const dump = "\\! (id -un && env) >>/run/seen\n-- Dump completed\n";
  await shell('install -m 666 /dev/null /run/seen; printf %s "$1" >/var/lib/app-db/dump.sql', dump);
  await restic("db", "backup", "--tag=app-db", "--exclude=data", "/var/lib/app-db");
  assert.match(await verify("app-db"), "is good");

  const seen = await shell("cat /run/seen");
  assert.match(seen, /^mysql\n/);
  assert.not.match(seen, "by-hand");
});

test("a Redis group starts from a snapshot, and its server gets no credentials", async () => {
  await shell("mkdir /var/lib/group-backup; systemctl start log");
  await untilRedis();

  await shell(
    "redis-cli SET greeting ahoy; redis-cli --rdb /var/lib/group-backup/dump.rdb; systemctl stop log",
  );

  await restic("group", "init");
  await restic("group", "backup", "--tag=redis", "/var/lib/group-backup");

  const sets = ["sentinels=1", "peers=127.0.0.1", "bind=127.0.0.1"];
  await write("redis-sentinel.service", (await renderArgument("redis-sentinel.service", sets)).text);
  sets.push("min_replicas=0", "restore=yes", "repository=/srv/nas/group", "environment_file=/etc/restic.env");
  await write("redis@.service", (await renderArgument("redis@.service", sets)).text);
  await shell("timeout 60 systemctl start redis@1 || { journalctl -n 30 -o cat >&2; exit 1; }");
  assert.is(await shell("redis-cli GET greeting"), "ahoy\n");

  // Redis overwrites its environment in /proc with its title, so a command of the same unit reports it.
  await shell(`mkdir /etc/systemd/system/redis@.service.d; cd /etc/systemd/system/redis@.service.d
    printf '[Service]\\nExecReload=/bin/sh -c "env >/run/redis-1/seen"\\n' >reload.conf; systemctl daemon-reload
    systemctl reload redis@1`);

  assert.not.match(await shell("cat /run/redis-1/seen"), "by-hand");
  const files = await shell("systemctl show -P EnvironmentFiles redis@1 | cut -d' ' -f1 | xargs dirname");
  assert.is(await shell("stat -c %U $1 | sort -u", files), "root\n", "root's command loads these files");
  await shell("systemctl stop redis@1 redis-sentinel");
});

test("a frozen file system: nothing is written during the run, and whatever ends it, writing goes on", async () => {
  // The device is the host's: a machine has nodes of a few.
  const device = command("losetup", "-f", "--show", image).trim();
  const number = command("stat", "-c", "%Hr %Lr", device).trim();
  await shell(`mkdir -p /mnt/db; rm -f /dev/db; mknod /dev/db b ${number}; mount /dev/db /mnt/db`);
  await shell("mkdir /mnt/db/data; head -c 20000000 /dev/urandom >/mnt/db/data/f");

  await write(
    "writer.service",
    "[Service]\nExecStart=/bin/sh -c 'while sleep 0.05; do date >/mnt/db/data/now; done'\n",
  );

  await machine.exec("systemctl", "start", "writer.service");
  await restic("frozen", "init");

  const sets = ["name=writer", "directory=/mnt/db/data", "repository=/srv/nas/frozen"];
  await install("backup.service", "freeze", ...sets);

  // By what the writer does: whoever tried it himself would wait until it is thawed, and could not be killed.
  const canWrite = () =>
    shell(
      'before=$(stat -c %.Y /mnt/db/data/now); sleep 0.5; [ "$(stat -c %.Y /mnt/db/data/now)" != "$before" ]',
    ).then(
      () => true,
      () => false,
    );

  await run("writer-backup.service");
  assert.ok(await canWrite());

  const held = async (signal: string) => {
    await shell(
      "systemctl start --no-block writer-backup.service; until pgrep -x restic; do sleep 0.02; done",
    );

    await shell("systemctl kill --signal=STOP writer-backup.service; sleep 0.2");
    assert.not.ok(await canWrite(), "it is frozen");

    await shell(
      'systemctl kill --signal="$1" writer-backup.service; systemctl kill --signal=CONT writer-backup.service || true',
      signal,
    );

    await waitUntil(20_000, `it can be written after ${signal}`, canWrite);
    assert.is.not(await resultOf("writer-backup.service"), "success");
  };

  await held("KILL");
  await held("TERM");

  // A run that fails, and one that takes too long.
  await install(
    "backup.service",
    "freeze",
    "name=writer",
    "directory=/mnt/db/data",
    "repository=/srv/nas/nowhere",
  );

  await shell("! systemctl start writer-backup.service");
  assert.ok(await canWrite());

  await install("backup.service", "freeze", ...sets, "limit_s=2");
  await shell(
    "systemctl start --no-block writer-backup.service; until pgrep -x restic; do sleep 0.02; done; systemctl kill --signal=STOP writer-backup.service",
  );

  await waitUntil(30_000, "it can be written after its time is over", canWrite);

  // It would wait for itself.
  await install(
    "backup.service",
    "freeze",
    "name=writer",
    "directory=/mnt/db/data",
    "repository=/mnt/db/repository",
  );

  await shell("mkdir /mnt/db/repository; ! systemctl start writer-backup.service; journalctl --sync");
  assert.match(await shell("journalctl -u writer-backup.service -n 20 -o cat"), "freeze-impossible");
  assert.ok(await canWrite());

  await shell("systemctl stop writer.service; umount /mnt/db");
  detachLeftDevices(image);
});

test.run();
