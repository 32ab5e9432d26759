import "../../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { UnitRecord } from "../../../../src/core/cluster/state.ts";
import type { View } from "../../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { bridgeAdmission } from "../../../../src/features/containers/scripts/bridges.ts";

function isExtended(address: string, lists: readonly string[], options = "Port=db:5432"): boolean {
  const name = "db.service";
  const allowed = lists.map((list) => `IPAddressAllow=${list}\n`).join("");
  const text = `[Service]\nExecStart=/bin/db\nIPAddressDeny=any\n${allowed}[X-Flotilla]\n${options}\n`;

  const view = {
    state: { machines: new Map([["m", { address }]]) },
    catalog: new Map([[name, parseUnit(name, text)]]),
  };
  return bridgeAdmission(view as unknown as View, { name, text } as UnitRecord, "m") !== undefined;
}

test("a service that admits its machine gets the drop-in for the bridges", () => {
  assert.ok(isExtended("192.0.2.1", ["localhost 192.0.2.0/24"]));
  assert.ok(isExtended("192.0.2.1", ["link-local 1.2.3.4/99", "192.0.2.1"]));
  assert.ok(isExtended("2001:db8::1", ["2001:db8::/64"]));
});

test("a service that excludes its machine, has no port, or admits the bridges already is unchanged", () => {
  for (const lists of [[], ["localhost"], ["198.51.100.0/24"], ["192.0.2.0/24", ""], ["any"]]) {
    assert.not.ok(isExtended("192.0.2.1", lists), lists.join());
  }

  assert.not.ok(isExtended("192.0.2.1", ["192.0.2.0/24"], ""));
  assert.not.ok(isExtended("10.0.0.1", ["10.0.0.0/8 172.16.0.0/12"]));
  assert.not.ok(isExtended("m1.example", ["192.0.2.0/24"]));
});

test.run();
