import { test } from "uvu";
import * as assert from "uvu/assert";
import { isOutsideMesh, parseSshAddress } from "../../src/cli/machines/add.ts";
import { FlotillaError } from "../../src/util/error.ts";

test("user, host and port, IPv6 too", () => {
  const root = { user: "root", port: 22 };
  assert.equal(parseSshAddress("10.0.0.1"), { ...root, address: "10.0.0.1" });
  assert.equal(parseSshAddress("core@m1.example:2222"), { user: "core", address: "m1.example", port: 2222 });
  assert.equal(parseSshAddress("fd00::1"), { ...root, address: "fd00::1" });
  assert.equal(parseSshAddress("[fd00::1]:2222"), { ...root, address: "fd00::1", port: 2222 });

  for (const wrong of ["", "@host", "host:99999", "host:"]) {
    assert.throws(
      () => parseSshAddress(wrong),
      (error: Error) => error instanceof FlotillaError,
      wrong,
    );
  }
});

test("a machine of the cluster recognises the mesh by its own address", () => {
  const machines = [{ address: "10.77.0.1" }];
  assert.ok(isOutsideMesh("192.0.2.4", "10.77.0.1", machines));
  assert.not(isOutsideMesh("10.77.0.4", "10.77.0.1", machines));
  assert.not(isOutsideMesh("192.0.2.4", "10.78.0.1", machines), "the mesh of another cluster");
  assert.not(isOutsideMesh("192.0.2.4", undefined, machines));
});

test.run();
