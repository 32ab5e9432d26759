// The passwords of the database templates: they are required, stay off command lines and journals, and follow their files.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { postgresqlPackages } from "../fixtures/postgresql.ts";
import { openScene } from "../fixtures/scene.ts";

const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 15000\n", postgresqlPackages);
const { rig, expect, refused, write, home } = scene;
const units = `${rig.directory}/units`;
const asOperator = (...args) => expect("--ssh-identity-file", rig.keyFile, ...args);
const [first, second] = ['first "$ecret\\', "second-$ecret"];

const render = (template, ...settings) =>
  expect("render", template, ...["clients=any", ...settings].map((one) => `--set=${one}`), "-o", units);

const until = (what, isSo) => waitUntil(60_000, what, isSo);

const shell = async (machine, script, ...args) =>
  (await machine.exec("sh", "-c", `{ ${script}; } 2>&1 || :`, "sh", ...args)).trim();

const redis = (machine, password, command) =>
  shell(machine, `${password ? 'REDISCLI_AUTH="$1"' : ""} redis-cli ${command}`, password ?? "");

test("Redis needs its password, which exec and the backups have", async () => {
  const unit = `${units}/app-redis.service`;
  write("restic.env", "RESTIC_PASSWORD=of-the-test");
  await render("redis.service", "mount=/var/lib", "local=yes", "port=6380", "backup=/srv/nas/backups/redis");
  assert.match((await refused("start", unit)).stderr, "app-redis.password does not exist");

  write("app-redis.password", first);
  await expect("start", unit);

  const machine = await home("app-redis.service");
  await until("Redis answers", async () => (await redis(machine, first, "-p 6380 SET a 1")) === "OK");
  assert.match(await redis(machine, undefined, "-p 6380 GET a"), "NOAUTH");
  assert.is((await asOperator("exec", "app-redis", "redis-cli", "-p", "6380", "GET", "a")).trim(), "1");
  await expect("backup", "run", "app-redis");
});

test("the variables of exec and run override the service's, and are on no command line", async () => {
  const script = 'printenv REDISCLI_AUTH TEXT; cat /proc/[0-9]*/cmdline | grep -ac "[$]ecret" || :';
  for (const mode of ["exec", "run"]) {
    const variables = ["-e", `REDISCLI_AUTH=${first}%n`, "-e", "TEXT=a\n`b`"];
    assert.is(
      await asOperator(mode, ...variables, "app-redis", "sh", "-c", script),
      `${first}%n\na\n\`b\`\n0\n`,
    );
  }

  assert.is(await scene.onAll("ls /run | grep variables || :"), "");
});

test("a changed file changes the password of postgres", async () => {
  await render("postgresql.service", "mount=/var/lib", "local=yes", "password=pg.password");

  const logIn = async (password) =>
    shell(
      await home("app-postgresql.service"),
      'PGPASSWORD=$1 psql -Ath 127.0.0.1 -U postgres -c "SELECT 1"',
      password,
    );

  for (const password of [first, second]) {
    write("pg.password", password);
    await expect("start", "--replace", `${units}/app-postgresql.service`);
    assert.is(await logIn(password), "1");
  }

  assert.match(await logIn(first), "password authentication failed");
});

test("a group gets a password and keeps its data, and its master refuses writes without replicas", async () => {
  const peers = rig.machines.map(({ address }) => `peers=${address}`);
  const ask = (password, command) => Promise.all(rig.machines.map((one) => redis(one, password, command)));

  const startGroup = async (password) => {
    write("redis.password", password ?? "");

    const settings = [...peers, `password=${password ? "" : "none"}`];
    await render("redis-sentinel.service", ...settings, "down_ms=5000");
    await render("redis@.service", ...settings);
    await expect("start", "--replace", `${units}/redis-sentinel.service`);
    await expect("submit", "--replace", `${units}/redis@.service`);
    await expect("scale", "redis@.service", "3");
    await until("a master accepts writes", async () => (await ask(password, "SET b 1")).includes("OK"));
  };

  await startGroup(undefined);
  await ask(undefined, "SET kept 1");
  await until("all have the key", async () => (await ask(undefined, "GET kept")).join() === "1,1,1");
  await expect("scale", "redis@.service", "0", "--yes");

  await startGroup(first);
  await until("all have the key", async () => (await ask(first, "GET kept")).join() === "1,1,1");

  for (const command of ["GET kept", "-p 26379 SENTINEL MASTERS"]) {
    for (const answer of await ask(undefined, command)) assert.match(answer, "NOAUTH");
  }

  const flags = () => ask(first, "-p 26379 SENTINEL MASTER redis | grep -xA1 flags | tail -n 1");
  await until(
    "the sentinels reach the master",
    async () => (await flags()).join() === "master,master,master",
  );

  const master = rig.machines[(await ask(first, "SET b 2")).indexOf("OK")];
  const others = rig.machines.filter((one) => one !== master);
  await Promise.all(others.map((one) => shell(one, "systemctl kill -s STOP 'redis@*.service'")));
  await until("the master refuses", async () => /NOREPLICAS/.test(await redis(master, first, "SET b 3")));
  await Promise.all(others.map((one) => shell(one, "systemctl kill -s CONT 'redis@*.service'")));
});

test("no journal or command line has a password", async () => {
  for (const machine of rig.machines) {
    assert.not.match(await shell(machine, "journalctl -a -o cat; cat /proc/[0-9]*/cmdline"), /\$ecret/);
  }
});

test.run();
