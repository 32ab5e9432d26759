import { test } from "uvu";
import * as assert from "uvu/assert";
import { enableFeatures, loadRoles } from "../../src/core/feature.ts";
import { simulate } from "../tools/sim/whole/run.ts";
import { database, scripted } from "../tools/sim/whole/scripts/script.ts";
import { disk } from "../tools/sim/whole/units.ts";

// The simulator enables all features when it is imported.
enableFeatures([], { controllers: [], options: [] });
await loadRoles("options", "state", "decisions", "scripts", "requests", "controller");

const db = database();

for (const members of [1, 3]) {
  test(`the core alone fails an exclusive unit over with its mount (members: ${members})`, async () => {
    const hosts: string[] = [];
    const scene = scripted(
      [disk, db],
      async ({ serving, expect, hostsOf, cutOff }) => {
        const failoverFrom = async (lost: { readonly id: string }) => {
          const host = await expect("stuck: no failover", () => hostsOf(db).find(({ id }) => id !== lost.id));
          await expect("the mount did not follow", () => hostsOf(disk).includes(host), 0);

          hosts.push(host.id);
          return host;
        };

        const first = await serving(db);
        hosts.push(first.id);

        first.powerOff();
        const second = await failoverFrom(first);
        first.powerOn();

        // This machine keeps running, so only its lease prevents a second writer.
        const healed = cutOff(second, 20_000);
        await failoverFrom(second);
        await healed;
      },
      { members: [members] },
    );

    const { violations, trace } = await simulate(1, undefined, scene);

    assert.equal(violations, []);
    assert.is(hosts.length, 3);
    assert.is(trace.filter((line) => line.includes("machine lost; units released: 2")).length, 2);
  });
}

test.run();
