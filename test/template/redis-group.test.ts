import "../features.ts";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseEnvironmentFile } from "../../src/core/unit/environment-file.ts";
import { parseUnit } from "../../src/core/unit/unit.ts";
import { programText } from "../../src/features/datasets/scripts/program.ts";
import { findTemplate } from "../../src/template/find.ts";
import { renderTemplate } from "../../src/template/render.ts";
import type { Settings } from "../../src/template/template.ts";

const rendered = async (template: string, settings: Settings = {}) => {
  const { name, text } = renderTemplate(await findTemplate(template), settings);
  return { text, unit: parseUnit(name, text) };
};

const secretsOf = (unit) => unit.flotilla.files.filter(({ isSecret }) => isSecret).map(({ name }) => name);

/** The scripts of all Exec...=, as systemd hands them to the shell. */
const scriptsIn = (text: string): string[] =>
  [...text.matchAll(/^Exec\w+=\+?\/bin\/sh -e?c '([^']*)'/gm)].map(([, script = ""]) =>
    script.replaceAll("\\\n", " ").replaceAll("$$", "$").replaceAll("%i", "1"),
  );

test("the scripts are sh, with and without a restore", async () => {
  for (const [template, settings, count] of [
    ["redis@.service", {}, 2],
    ["redis@.service", { restore: "yes" }, 2],
    ["redis-sentinel.service", {}, 1],
  ] as const) {
    const scripts = scriptsIn((await rendered(template, settings)).text);
    assert.is(scripts.length, count, template);

    for (const script of scripts) {
      const { status, stderr } = spawnSync("sh", ["-n"], { input: script, encoding: "utf8" });
      assert.is(status, 0, stderr);
    }
  }
});

test("the group has names by role, one instance a machine, and no lease", async () => {
  const { unit } = await rendered("redis@.service", { name: "cache" });
  assert.is(unit.name, "cache@.service");
  assert.is(unit.flotilla.exclusive, undefined);
  assert.equal(unit.fleet.conflicts, ["cache@*.service"]);
  assert.equal(
    unit.flotilla.roles.map(({ name }) => name),
    ["master", "replica"],
  );
  assert.equal(secretsOf(unit), ["cache.password"]);
  assert.match(unit.text, "--min-replicas-to-write 1 ");

  const restoring = (await rendered("redis@.service", { restore: "yes" })).unit;
  assert.equal(secretsOf(restoring).sort(), ["redis.password", "restic.env"]);
});

test("Redis needs a password, unless it is bound to loopback or the user declines one", async () => {
  for (const template of ["redis.service", "redis@.service", "redis-sentinel.service"]) {
    for (const [settings, secrets, hasPassword] of [
      [{}, ["r.password"], true],
      [{ bind: ["127.0.0.1", "10.0.0.1"] }, ["r.password"], true],
      [{ bind: "127.0.0.1", password: "own" }, ["own"], true],
      [{ password: "/etc/redis password" }, [], true],
      [{ bind: ["127.0.0.1", "::1"] }, [], false],
      [{ password: "none" }, [], false],
    ]) {
      const { unit, text } = await rendered(template, { name: "r", ...settings });
      const label = `${template} ${JSON.stringify(settings)}`;
      assert.equal(secretsOf(unit), secrets, label);
      assert.is(/^ExecStartPre=.* export_password /m.test(text), hasPassword, label);
      assert.match(text, /^IPAddressDeny=any\nIPAddressAllow=localhost 10\./m, label);
    }
  }

  const rebound = await rendered("redis.service", { bind: "127.0.0.1", arguments: "--bind 0.0.0.0" });
  assert.equal(secretsOf(rebound.unit), ["app-redis.password"]);

  const { text } = await rendered("redis-sentinel.service", { peers: ["192.0.2.1", "m2"] });
  assert.match(text, /^IPAddressAllow=.* link-local 192.0.2.1$/m);
});

test("any password reaches systemd, a shell and the sentinel's configuration, and replaces the former one", () => {
  const directory = mkdtempSync(`${tmpdir()}/redis-password-`);
  const password = "a \"b\" 'c' $d `e` \\f %g";
  const read = (name) => readFileSync(`${directory}/${name}`, "utf8");

  const call = (words, variables = {}) =>
    spawnSync("sh", ["-es", ...words], {
      ...{ cwd: directory, input: programText("redis-password"), encoding: "utf8" },
      env: { PATH: process.env["PATH"], STATE_DIRECTORY: directory, GROUP: "g", ...variables },
    });

  try {
    writeFileSync(`${directory}/password`, "\nsecond line");
    assert.match(call(["export_password", "password", "auth"]).stderr, "first line of password is empty");

    writeFileSync(`${directory}/password`, `${password}\r\nsecond line`);
    assert.is(call(["export_password", "password", "auth"]).status, 0);
    assert.is(statSync(`${directory}/auth`).mode & 0o777, 0o600);
    assert.is(parseEnvironmentFile(read("auth")).variables.get("REDISCLI_AUTH"), password);
    assert.is(call(["eval", '. ./auth; printf %s "$REDISCLI_AUTH"']).stdout, password);

    const state = "sentinel monitor g 192.0.2.1 6379 2\n";
    writeFileSync(`${directory}/sentinel.conf`, `user default on nopass ~* +@all\n${state}`);
    call(["configure_sentinel"], { REDISCLI_AUTH: 'a"b' });
    assert.is(read("sentinel.conf"), `${state}requirepass "a\\"b"\nsentinel auth-pass g "a\\"b"\n`);

    call(["configure_sentinel"]);
    assert.is(read("sentinel.conf"), state);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("with a password, the health check logs in, and fails while Redis loads or cannot write", async () => {
  const directory = mkdtempSync(`${tmpdir()}/redis-health-`);
  let pong = "";

  const server = createServer((socket) => {
    let received = "";
    socket.on("data", (chunk) => {
      received += chunk;
      if (!received.endsWith("PING\n")) return;
      socket.end(received === 'AUTH "a b"\nPING\n' ? `+OK\r\n${pong}\r\n` : "-NOAUTH\r\n");
    });
  });

  try {
    await once(server.listen(0, "127.0.0.1"), "listening");
    writeFileSync(`${directory}/auth`, 'REDISCLI_AUTH="a b"\n');

    const { unit } = await rendered("redis.service", { health: "yes", port: `${server.address().port}` });
    const command = unit.flotilla.health.check.command.replace("/run/app-redis.service.", `${directory}/`);

    for (pong of ["+PONG", "-LOADING", "-MISCONF"]) {
      const [status] = await once(spawn("sh", ["-c", command], { stdio: "ignore" }), "exit");
      assert.is(status === 0, pong === "+PONG", pong);
    }
  } finally {
    server.close();
    rmSync(directory, { recursive: true });
  }

  const { text } = await rendered("redis@.service");
  assert.match(text, /^HealthCheck=exec:.*%n.auth; redis-cli -p 6379 PING \| grep -qx PONG$/m);
  assert.match((await rendered("redis@.service", { password: "none" })).text, "HealthCheck=redis:6379");
});

test("sentinels are everywhere, or where the metadata says", async () => {
  assert.ok((await rendered("redis-sentinel.service")).unit.fleet.isGlobal);
  const { text } = await rendered("redis-sentinel.service", { metadata: ["role=db"], sentinels: "5" });
  assert.match(text, "MachineMetadata=role=db");
  assert.match(text, "QUORUM=3");
});

test("a group's backup is tied to no machine, and saves the template", async () => {
  const { unit, text } = await rendered("backup.service", {
    ...{ name: "redis", group: "yes", directory: "/var/lib/redis-backup", repository: "/srv/backups" },
    before: "true",
  });
  assert.is(unit.flotilla.backup?.of, "redis@.service");
  assert.is(unit.flotilla.exclusive, true);
  assert.not.match(text, "MachineOf=");
  assert.not.match(text, "ExecCondition=");
});

test.run();
