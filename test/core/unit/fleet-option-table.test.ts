import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { hooksOf } from "../../../src/core/feature.ts";
import { coreOptions } from "../../../src/core/unit/core-options.ts";
import { fleetOptionTable, namesOf } from "../../../src/core/unit/fleet.ts";
import { flotillaOptions } from "../../../src/core/unit/flotilla.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";

test("the parser knows every option of [X-Fleet] that is documented, older names too", () => {
  for (const name of namesOf(fleetOptionTable)) {
    const { warnings } = parseUnit("a.service", `[Service]\nExecStart=/bin/true\n[X-Fleet]\n${name}=a=b\n`);
    assert.not.match(warnings.map(({ message }) => message).join("\n"), "unrecognized", name);
  }
});

test("the parser knows every option of [X-Flotilla] that is documented, and says so of others", () => {
  const read = (name: string) => () =>
    parseUnit("a.service", `[Service]\nExecStart=/bin/true\n[X-Flotilla]\n${name}=\n`);

  assert.throws(read("Frobnicate"), /unknown option/);

  for (const { name } of flotillaOptions().values()) {
    try {
      read(name)();
    } catch (error) {
      assert.not.match(String(error), "unknown option");
    }
  }
});

test("a name stands in one table once", () => {
  const declared = [...coreOptions, ...hooksOf("options").flatMap(({ options = [] }) => options)];
  for (const table of [fleetOptionTable, declared]) {
    assert.is(new Set(namesOf(table)).size, namesOf(table).length);
  }
});

test.run();
