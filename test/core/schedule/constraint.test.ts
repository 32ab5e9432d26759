import { test } from "uvu";
import * as assert from "uvu/assert";
import { refusals } from "../../../src/core/schedule/constraint.ts";
import { createView, type View } from "../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { testCluster } from "../cluster/state.ts";

const service = "[Service]\nExecStart=/bin/x\n";

const numbered = (count: number, name: (i: number) => string, text: string) =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [name(i), text]));

/** Why `m1` refuses a unit with its group, and how often that took a look at a unit, and at what is on a machine. */
function counted(units: Readonly<Record<string, string>>, name: string) {
  const cluster = testCluster("m1");
  cluster.submit(units, "launched");

  const view = createView(cluster.state, parseUnit);
  const looks = { units: 0, machines: 0 };

  const get: View["catalog"]["get"] = (unit) => {
    looks.units++;
    return view.catalog.get(unit);
  };

  const placedOn: View["placedOn"] = (machine) => {
    looks.machines++;
    return view.placedOn(machine);
  };

  const watched = { ...view, placedOn, catalog: { ...view.catalog, get } };
  const found = refusals(watched, view.catalog.group(name), cluster.state.machines.get("m1")!);
  return { found, looks };
}

test("a group of twice as many units takes twice as many looks at them, not four times as many", () => {
  const looksAt = (count: number) => {
    const services = numbered(count, (i) => `s${i}.service`, `${service}[X-Fleet]\nMachineMetadata=zone=a\n`);
    const target = `[Unit]\nRequires=${Object.keys(services).join(" ")}\n`;
    const { found, looks } = counted({ ...services, "all.target": target }, "all.target");
    assert.is(found.length, count);
    return looks.units;
  };

  const [few, many] = [looksAt(20), looksAt(40)];
  assert.ok(many < 2.2 * few, `${few} and ${many} looks`);
});

test("global units that a unit has no quarrel with cost no look at the machine", () => {
  const looksWith = (count: number) => {
    const globals = numbered(count, (i) => `g${i}.service`, `${service}[X-Fleet]\nGlobal=true\n`);
    const rivals = {
      "web@1.service": `${service}[X-Fleet]\nConflicts=web@*.service\nConflicts=g0.service\n`,
    };

    const { found, looks } = counted({ ...globals, ...rivals }, "web@1.service");
    assert.equal(
      found.map(({ message }) => message),
      ["web@1.service conflicts with g0.service"],
    );

    return looks.machines;
  };

  assert.is(looksWith(20), looksWith(1));
});

test.run();
