import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { hooks } from "../../../src/features/replica-sets/requests.ts";
import { leading } from "../../core/leader/leading.ts";

test("a replica set that does not admit its own machines is warned of", async () => {
  const { view } = (await leading("m1", "m2")).leader;
  const [first, second] = [...view.state.machines.values()].map(({ address }) => address);

  const warningsOf = (lines: string, name = "db@1.service") => {
    const text = `[Service]\nExecStart=/bin/db\n${lines}\n[X-Flotilla]\nPrimaryHook=postgresql\nPort=postgresql:5432\nData=/srv/db\nDataKind=postgresql\n`;
    return hooks.warnings(view, parseUnit(name, text, name), true).map(({ message }) => message);
  };

  const allowing = (networks: string) => `IPAddressDeny=any\nIPAddressAllow=localhost ${networks}`;
  assert.match(warningsOf(allowing(first)).join(), `lacks ${second}, so`);
  assert.equal(warningsOf(allowing(first), "db@2.service"), []);
  for (const lines of ["", allowing("any"), allowing(`${first}/8`)]) assert.equal(warningsOf(lines), []);
});

test.run();
