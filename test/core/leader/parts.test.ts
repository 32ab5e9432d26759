import { test } from "uvu";
import * as assert from "uvu/assert";
import { keepsParts, partsFor, refuseParts, refuseTaken } from "../../../src/core/leader/requests/submit.ts";
import { createView } from "../../../src/core/schedule/view.ts";
import { orphans, withParts } from "../../../src/core/schedule/wanted.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { FlotillaError } from "../../../src/util/error.ts";
import { testCluster } from "../cluster/state.ts";
import { leading } from "./leading.ts";

const mount = "[Mount]\nWhat=/run/flotilla-volumes/db\n[X-Flotilla]\nDriver=loop\nVolume=db\n";
const service = "[Service]\nExecStart=/bin/app\n[X-Flotilla]\nAddress=192.0.2.50/24\n";

/** Each kind of part: whose it is, its name, and its errors. */
const kinds = [
  {
    whole: "mnt-db.mount",
    text: mount,
    other: "mnt-x.mount",
    part: "flotilla-attach@db.service",
    kind: "volume",
  },
  {
    whole: "app.service",
    text: service,
    other: "web.service",
    part: "flotilla-address@192.0.2.50.service",
    kind: "address",
  },
];

function viewWith(units: Readonly<Record<string, string>>) {
  const cluster = testCluster("m1");
  cluster.submit(units);
  return { ...cluster, view: createView(cluster.state, parseUnit) };
}

const namesOfParts = (view, unit, renew) =>
  partsFor(view, unit, keepsParts(view, unit, renew)).map(({ name }) => name);

const refusal = (code: string) => (error: unknown) =>
  error instanceof FlotillaError && error.code === code && error.hint !== undefined;

for (const { whole, text, other, part, kind } of kinds) {
  const both = { [whole]: text, [part]: "[Service]\n" };

  test(`${kind}: a unit brings its part, which is left alone while the unit is`, () => {
    const names = (units: Readonly<Record<string, string>>, replace = false) =>
      namesOfParts(viewWith(units).view, parseUnit(whole, text), replace);

    assert.equal(names({}), [part]);
    assert.equal(names(both), []);
    assert.equal(names(both, true), [part]);
  });

  test(`${kind}: a new comment keeps the part of an earlier release, and a new definition replaces it`, () => {
    const { view, do: apply } = viewWith({ [part]: "[Service]\n" });
    apply({
      kind: "submit",
      units: [{ name: whole, text, hash: parseUnit(whole, text).hash }],
      replace: false,
      again: [],
      wereGlobal: [],
    });

    const names = (given: string, renew: boolean) => namesOfParts(view, parseUnit(whole, given), renew);
    for (const renew of [false, true]) {
      assert.equal(names(`# Reworded.\n${text}`, renew), []);
      assert.equal(names(`[Unit]\nDescription=Other\n${text}`, renew), [part]);
    }
  });

  test(`${kind}: one unit has it`, () => {
    const { view } = viewWith(both);
    assert.throws(() => refuseTaken(view, [parseUnit(other, text)]), refusal(`${kind}-taken`));
    assert.throws(
      () => refuseTaken(viewWith({}).view, [parseUnit(whole, text), parseUnit(other, text)]),
      refusal(`${kind}-taken`),
    );
    assert.not.throws(() => refuseTaken(view, [parseUnit(whole, text)]));
  });

  test(`${kind}: both are wanted and go together; a part without its unit is an orphan`, () => {
    const { view, do: apply } = viewWith(both);
    assert.equal(withParts(view, [whole]), [whole, part]);
    assert.throws(() => refuseParts(view, [part]), refusal(`${kind}-part`));
    assert.not.throws(() => refuseParts(view, [whole, part]));
    assert.equal(orphans(view), []);

    apply({ kind: "destroy", names: [whole], wereGlobal: [] });
    view.update([whole]);
    assert.equal(orphans(view), [part]);
  });
}

test("a machine keeps its own address", () => {
  const { view } = viewWith({});
  const { address } = view.state.machines.get("m1") ?? {};
  const unit = parseUnit("app.service", service.replace("192.0.2.50/24", `${address}`));
  assert.throws(() => refuseTaken(view, [unit]), refusal("address-taken"));
});

test("--replace with the same definition keeps the part of an earlier release until the unit is stopped", async () => {
  const { start, requests, pass, replica } = await leading("m1");
  const [name, part] = ["app.service", "flotilla-address@192.0.2.50.service"];
  await start({ [name]: service });

  const { units } = replica.state;
  const current = units.get(part);
  const earlier = `${current.text}\n[Unit]\nDescription=Of an earlier release\n`;
  units.set(part, { ...current, text: earlier, hash: "0".repeat(40) });

  await start({ [name]: service });
  assert.is(units.get(part).text, earlier);

  await requests.desire([name], "loaded", "stop");
  await pass(3_000);
  await start({ [name]: service });
  assert.is(units.get(part).text, current.text);
});

test.run();
