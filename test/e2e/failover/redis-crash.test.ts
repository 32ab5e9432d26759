import { test } from "uvu";
import * as assert from "uvu/assert";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { installGroup, quiet, shell, untilBegun } from "../fixtures/redis-group.ts";

// A redis group by hand: whoever is about to begin it and loses its power, it has one master, and the one that comes back is a replica.

const rig = await openTestRig(import.meta.url, { machines: 3 });
const { machines } = rig;
const [, m2] = machines as [Machine, Machine, Machine];
const { begin, everywhere, sentinels, untilOneMaster, wipe } = await installGroup(rig);

test("the power of the one that begins is cut while it does", async () => {
  await wipe();
  await sentinels();
  await everywhere(begin);

  const promise = () => quiet(m2, "redis-cli -p 26379 SENTINEL MASTER redis | grep -xA1 ip | tail -n 1");
  await untilBegun(async () => /^\d/.test(await promise()));

  const address = await promise();

  // About when its redis is up: it may have been given the place already, and nobody has a copy of what it has.
  await sleep(systemClock, 300);
  const victim = machines.find((machine) => machine.address === address) as Machine;
  await victim.vanish();

  const master = await untilOneMaster();
  assert.is.not(master.name, victim.name);

  await victim.boot();
  await shell(victim, "systemctl start redis-sentinel.service");
  await begin(victim);
  assert.is((await untilOneMaster()).name, master.name);
});

test.run();
