import { test } from "uvu";
import * as assert from "uvu/assert";
import { leading } from "../leading.ts";

const GIB = 2 ** 30;
const needs = (memory: string) => `[Service]\nExecStart=/bin/x\n[X-Flotilla]\nMemory=${memory}\n`;

async function scene() {
  const cluster = await leading("m1", "m2");
  const { machines } = cluster.replica.state;
  for (const [id, machine] of machines) {
    machines.set(id, { ...machine, capacity: { memoryBytes: 4 * GIB, cpus: 2 } });
  }

  await cluster.start({ "a.service": needs("1G"), "b.service": needs("1G"), "c.service": needs("2G") });

  const replace = (units: Readonly<Record<string, string>>) =>
    cluster.requests
      .submit(
        Object.entries(units).map(([name, text]) => ({ name, text })),
        { desired: "launched", replace: true },
        `${Math.random()}`,
      )
      .then(
        () => "taken",
        (error) => `${error.code}: ${error.message} (${error.hint})`,
      );

  return { ...cluster, replace };
}

test("new contents that do not fit where their unit is are refused, with a reason for every machine", async () => {
  const { replace, home, replica } = await scene();
  assert.is(home("a.service"), home("c.service"));

  const refused = await replace({ "c.service": needs("3584M") });
  assert.match(
    refused,
    /^no-room: the new definition of c.service does not fit on its current machine; nothing was changed/,
  );
  assert.match(
    refused,
    /its current machine: Memory=: c.service needs 3.5G, but 1G of 4G is already reserved/,
  );
  assert.match(refused, /192.0.2.50: Memory=: c.service needs/);
  assert.match(replica.state.units.get("c.service")?.text ?? "", "Memory=2G");

  const { generation } = replica.state.placements.get("c.service")!;
  assert.is(await replace({ "c.service": needs("3G") }), "taken");
  assert.ok(replica.state.placements.get("c.service")!.generation > generation);
});

test("the way out is a move, if there is room elsewhere; and what shrinks makes room in the same request", async () => {
  const { replace, requests, pass } = await scene();
  await requests.destroy(["b.service"], "k");
  await pass(1000);

  assert.match(
    await replace({ "c.service": needs("4G") }),
    /192.0.2.50: has enough capacity.*flotillactl move c.service 192.0.2.50/s,
  );
  assert.is(await replace({ "c.service": needs("3584M"), "a.service": needs("256M") }), "taken");
  assert.is(await replace({ "c.service": needs("1G") }), "taken");
});

test.run();
