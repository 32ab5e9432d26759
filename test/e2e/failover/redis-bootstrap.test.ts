import { test } from "uvu";
import * as assert from "uvu/assert";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { installGroup, quiet, shell, untilBegun } from "../fixtures/redis-group.ts";

// A redis group by hand: however it is begun, in any order and again, it has one master.

const rig = await openTestRig(import.meta.url, { machines: 3 });
const { machines } = rig;
const [m1, m2, m3] = machines as [Machine, Machine, Machine];
const { begin, everywhere, sentinels, untilOneMaster, wipe } = await installGroup(rig);

test("systemd-analyze verify has nothing to say", async () => {
  const said = await shell(m1, "systemd-analyze verify --man=no redis@1.service redis-sentinel.service 2>&1");
  assert.is(said, "");
});

test("whoever comes first becomes the master, and stays it however the others come, and come again", async () => {
  await wipe();
  await sentinels();
  await begin(m3);
  await untilBegun(async () => (await quiet(m3, "redis-cli ROLE | head -n 1")) === "master");
  for (const machine of [m2, m1]) await begin(machine);
  assert.is((await untilOneMaster()).name, m3.name);

  await everywhere((machine) =>
    shell(machine, 'systemctl restart --no-block "$1"', `redis@${machines.indexOf(machine) + 1}.service`),
  );
  await untilOneMaster();
});

test("all at once, with sentinels that come later, there is one master", async () => {
  await wipe();
  await everywhere(begin);
  await sleep(systemClock, 2_000);
  await sentinels();
  await untilOneMaster();
});

test.run();
