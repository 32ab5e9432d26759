import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createCatalog } from "../../../src/core/schedule/catalog.ts";
import { isExclusive } from "../../../src/core/schedule/exclusive.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";

function exclusives(units: Readonly<Record<string, string>>): string[] {
  const catalog = createCatalog();
  for (const [name, text] of Object.entries(units)) catalog.set(parseUnit(name, text));
  return Object.keys(units).filter((name) => isExclusive(catalog, name));
}

const redis = (more = "") => `[Unit]\nRequires=vip.service\n[X-Flotilla]\nExclusive=yes\n${more}`;

test("what an exclusive unit needs is exclusive too, however far away", () => {
  for (const key of ["Requires", "BindsTo", "Requisite"]) {
    assert.equal(
      exclusives({
        "redis.service": redis().replace("Requires", key),
        "vip.service": "[Unit]\nRequires=route.service\n",
        "route.service": "",
        "web.service": "[Unit]\nRequires=route.service\n",
      }),
      ["redis.service", "vip.service", "route.service"],
    );
  }
});

test("unless it says that it is not, and then what it needs neither", () => {
  const vip = "[Unit]\nRequires=route.service\n[X-Flotilla]\nExclusive=no\n";
  assert.equal(exclusives({ "redis.service": redis(), "vip.service": vip, "route.service": "" }), [
    "redis.service",
  ]);
});

test("Global units stay shared", () => {
  assert.equal(exclusives({ "redis.service": redis(), "vip.service": "[X-Fleet]\nGlobal=yes\n" }), [
    "redis.service",
  ]);
});

test("what stands on a mount takes along what it needs", () => {
  const data = "[Mount]\nWhat=/dev/sdb\nWhere=/mnt/data\n";
  const db = "[Unit]\nRequiresMountsFor=/mnt/data\nRequires=vip.service\n";
  assert.equal(exclusives({ "mnt-data.mount": data, "db.service": db, "vip.service": "" }), [
    "mnt-data.mount",
    "db.service",
    "vip.service",
  ]);
});

test("a group becomes exclusive when a mount joins it, and stops being so when the mount leaves", () => {
  const catalog = createCatalog();
  catalog.set(parseUnit("app.service", ""));
  assert.not(isExclusive(catalog, "app.service"));

  catalog.set(
    parseUnit("srv.mount", "[Mount]\nWhat=/dev/sdb\nWhere=/srv\n[X-Fleet]\nMachineOf=app.service\n"),
  );

  assert.ok(isExclusive(catalog, "app.service"));
  catalog.delete("srv.mount");
  assert.not(isExclusive(catalog, "app.service"));
});

test.run();
