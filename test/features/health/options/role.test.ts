import "../../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { parseRole } from "../../../../src/features/health/options.ts";

const rolesIn = (lines: string, name = "redis@1.service") =>
  parseUnit(name, `[Service]\nExecStart=/bin/x\n[X-Flotilla]\n${lines}`).flotilla.roles;

test("a role is a name and a check", () => {
  assert.equal(parseRole("master redis:6379"), {
    name: "master",
    check: { kind: "redis", port: 6379, role: "master" },
  });
  assert.equal(parseRole("leader http:8008/primary")?.check, { kind: "http", port: 8008, path: "/primary" });
  assert.equal(parseRole("active exec:/usr/bin/am-i it")?.check, {
    kind: "exec",
    command: "/usr/bin/am-i it",
  });

  for (const wrong of [
    "master",
    "redis:6379",
    "Master redis:1",
    "captain redis:6379",
    "up tcp:80",
    "-a redis:1",
    "",
  ]) {
    assert.is(parseRole(wrong), undefined, wrong);
  }
});

test("a unit may have several, each name once, and an empty line takes them back", () => {
  const names = (lines: string) => rolesIn(lines).map(({ name }) => name);
  assert.equal(names("Role=master redis:6379\nRole=replica redis:6379\n"), ["master", "replica"]);
  assert.equal(names("Role=master redis:1\nRole=\nRole=replica redis:1\n"), ["replica"]);
  assert.equal(rolesIn("Role=master redis:1\nRole=master redis:2\n")[0]?.check, {
    kind: "redis",
    port: 2,
    role: "master",
  });
  assert.equal(rolesIn("Role=master redis:63%i\n")[0]?.check, { kind: "redis", port: 631, role: "master" });
  assert.equal(rolesIn("Role=master redis:%i\n", "redis@.service"), []);
});

test("what cannot be understood is an error, and so is a role of a global unit", () => {
  assert.throws(
    () => rolesIn("Role=captain redis:6379\n"),
    (error: { code: string }) => error.code === "flotilla-option-invalid",
  );
  assert.throws(
    () => rolesIn("Role=master redis:6379\n[X-Fleet]\nGlobal=true\n", "redis.service"),
    (error: { code: string }) => error.code === "flotilla-option-invalid",
  );
});

test.run();
