import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewUnit } from "../../../src/api/views/unit.ts";
import { leading } from "./leading.ts";

/** Takes a group through its life, and counts how often each step reads a unit from the catalog. */
async function countReads(size: number): Promise<Map<string, number>> {
  const { leader, requests, machines, home, pass } = await leading("m1", "m2");
  const names = Array.from({ length: size }, (_, n) => `g${n}.service`);
  const tie = (n: number) => (n === 0 ? "" : "[X-Fleet]\nMachineOf=g0.service\n");

  const files = (time: string) =>
    Object.fromEntries(names.map((name, n) => [name, `[Service]\nExecStart=/bin/sleep ${time}\n${tie(n)}`]));

  const activeOn = (id: string) => names.filter((name) => machines[id]!.active.get(name) === "active").length;

  const { catalog } = leader.view;
  const { get } = catalog;
  let reads = 0;

  catalog.get = (name) => {
    reads++;
    return get(name);
  };

  const counts = new Map<string, number>();

  const count = async (step: string, work: () => unknown) => {
    reads = 0;
    await Promise.all([
      work(),
      (async () => {
        for (let n = 0; n < 100; n++) await pass(100);
      })(),
    ]);

    counts.set(step, reads);
  };

  const submit = (time: string) =>
    requests.submit(
      Object.entries(files(time)).map(([name, text]) => ({ name, text })),
      { desired: "launched", replace: true },
      time,
    );

  await count("apply", () => submit("1d"));
  assert.equal([activeOn("m1"), activeOn("m2")], [size, 0]);

  await count("list", () => names.map((name) => viewUnit(leader, name)));
  await count("move", () => requests.move("g0.service", "m2", "move"));
  assert.equal([activeOn("m1"), activeOn("m2")], [0, size]);

  await count("change", () => submit("2d"));
  assert.is(machines["m2"]!.done.filter((deed) => deed.startsWith("restart")).length, size);
  assert.not(names.some((name) => leader.view.state.units.get(name)?.trial));

  await count("destroy", () => requests.destroy(names, "destroy"));
  assert.not(names.some(home));

  leader.end();
  return counts;
}

test("the leader's work grows linearly with the size of a group", async () => {
  const [small, large] = [await countReads(40), await countReads(160)];
  for (const [step, reads] of large) {
    assert.ok(
      reads < 6 * small.get(step)!,
      `${step}: ${small.get(step)} reads for 40 units, ${reads} for 160`,
    );
  }
});

test.run();
