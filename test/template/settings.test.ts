import "../features.ts";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../src/core/unit/unit.ts";
import { parseSets, renderArgument } from "../../src/template/settings.ts";

test("--set: empty values, values with =, repeated names", () => {
  assert.equal(parseSets(["a=", "b=c=d", "e=1", "e=2", "e=3"]), { a: "", b: "c=d", e: ["1", "2", "3"] });
  for (const set of ["a", "=b", ""]) assert.throws(() => parseSets([set]), /expected NAME=VALUE/);
});

test("a values file in TOML or JSON, and --set above it", async () => {
  const directory = mkdtempSync(join(tmpdir(), "settings-"));
  try {
    const toml = join(directory, "v.toml");
    const json = join(directory, "v.json");
    writeFileSync(toml, 'port = 7000\nname = "r"\n');
    writeFileSync(json, '{"port": 7000, "bind": ["::1", "127.0.0.1"]}');

    const first = await renderArgument("redis.service", ["port=7001"], toml);
    assert.is(first.name, "r.service");
    assert.match(first.text, "--port 7001 ");
    assert.match((await renderArgument("redis.service", [], json)).text, "--port 7000 --bind ::1 127.0.0.1 ");

    writeFileSync(json, "[1]");
    for (const file of [json, join(directory, "none.toml")]) {
      try {
        await renderArgument("redis.service", [], file);
        assert.unreachable();
      } catch (error) {
        assert.match(String(error), /does not contain a table|cannot read values/);
      }
    }
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("the shipped redis fits the shipped mounts", async () => {
  const redis = await renderArgument("redis.service.njk", ["mount=/srv/my data", "port=6380"]);
  const mount = await renderArgument("bind.mount.njk", ["where=/srv/my data", "what=/nas/a"]);

  const nfs = await renderArgument("nfs.mount.njk", [
    "where=/srv/my data",
    "server=nas",
    "export=/a",
    "global=no",
  ]);

  const unit = parseUnit(redis.name, redis.text);
  assert.equal(unit.requires, [mount.name]);
  assert.equal(unit.mountsFor, [parseUnit(mount.name, mount.text).mount?.where, "/run/app-redis.service"]);
  assert.is(nfs.name, mount.name);
  assert.is(parseUnit(mount.name, mount.text).fleet.isGlobal, true);
  assert.is(parseUnit(nfs.name, nfs.text).fleet.isGlobal, false);
});

test("the shipped redis runs Valkey as well, wherever that is", async () => {
  const { text } = await renderArgument("redis.service", ["program=/opt/valkey/bin/valkey-server"]);
  assert.match(text, "\nExecStart=/opt/valkey/bin/valkey-server --port 6379 ");
});

test("the shipped redis, which asks for no password, is reached from private networks alone", async () => {
  const open = (text: string) => [...text.matchAll(/^IPAddress.*$/gm)].map(([line]) => line);
  const example = readFileSync(new URL("../../units/app-redis.service", import.meta.url), "utf8");
  for (const text of [example, (await renderArgument("redis.service", [])).text]) {
    const [deny, allow = "", ...more] = open(text);
    assert.equal([deny, more], ["IPAddressDeny=any", []]);

    const isPrivate =
      /^(localhost|link-local|10\.0\.0\.0\/8|172\.16\.0\.0\/12|192\.168\.0\.0\/16|fc00::\/7)$/;
    assert.ok(
      allow
        .replace("IPAddressAllow=", "")
        .split(" ")
        .every((network) => isPrivate.test(network)),
      allow,
    );
  }
});

test("the shipped hooks render, in the template that they say they are for", async () => {
  const hooks = readdirSync(new URL("../../templates/hooks", import.meta.url));
  assert.ok(hooks.length >= 5);

  for (const hook of hooks) {
    const text = readFileSync(new URL(`../../templates/hooks/${hook}`, import.meta.url), "utf8");
    const [, template = ""] = /^# For (\S+):/.exec(text) ?? [];
    const rendered = await renderArgument(template, ["directory=/d"], `hooks/${hook}`);
    assert.match(rendered.text, /^StandardInputText=\w+_(before|restore)\(\)/m, hook);
  }
});

test("the shipped instance template", async () => {
  const sets = [
    "name=web",
    "command=/bin/echo",
    "command=hello $x %i",
    "metadata=disk=ssd",
    "after=db.service",
  ];

  const { name, text } = await renderArgument("instance@.service", [...sets, "environment=A=b c"]);
  assert.is(name, "web@.service");
  assert.is(
    text,
    `[Unit]
Description=web, instance %i

[Service]
ExecStart=/bin/echo "hello $$x %i"
Environment="A=b c"
Restart=always
RestartSec=3
TimeoutStopSec=10

[X-Fleet]
Conflicts=web@*.service
MachineMetadata=disk=ssd

[X-Flotilla]
After=db.service
`,
  );
  assert.is((await renderArgument("instance@.service", [...sets, "instance=7"])).name, "web@7.service");
});

test("a server listens on its IPv6 floating address", async () => {
  const sets = ["address=2001:db8::50/64 eth1", "address=192.0.2.50/24"];
  assert.match((await renderArgument("redis.service", sets)).text, "--bind 0.0.0.0 :: ");
  assert.match((await renderArgument("postgresql.service", sets)).text, "listen_addresses=0.0.0.0,:: ");
});

test("a database that listens on loopback only declares no port", async () => {
  for (const [template, ...sets] of [["redis.service", "health=true"], ["postgresql.service"]]) {
    const declares = async (...addresses) =>
      /^Port=/m.test(
        (await renderArgument(template, [...sets, ...addresses.map((one) => `bind=${one}`)])).text,
      );

    assert.equal(
      [await declares("127.0.0.1", "::1"), await declares("127.0.0.1", "192.0.2.7"), await declares()],
      [false, true, true],
    );
  }
});

test.run();
