import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { installGroup, quiet, shell } from "../fixtures/redis-group.ts";

// A redis group by hand: whoever was the master before is a replica afterwards, and two masters do not stay.

const rig = await openTestRig(import.meta.url, { machines: 3 });
const { machines } = rig;
const [m1, m2] = machines as [Machine, Machine, Machine];
const { begin, everywhere, sentinels, untilOneMaster, whole, wipe } = await installGroup(rig);

test("a promise to somebody who never comes is taken back", async () => {
  await wipe();
  await sentinels();

  for (const machine of [m1, m2]) {
    await shell(machine, `redis-cli -p 26379 SENTINEL MONITOR redis ${rig.vacantAddress} 6379 99`);
  }

  await everywhere(begin);
  await untilOneMaster();
});

test("a former master rejoins as a replica, with what was written meanwhile", async () => {
  const before = await whole();
  await shell(before, 'redis-cli SET old 1; [ "$(redis-cli WAIT 2 5000)" = 2 ]');
  await before.vanish();

  const after = await untilOneMaster();
  await shell(after, "timeout 60 sh -c 'until redis-cli SET new 1 | grep OK; do sleep 0.2; done'");
  await before.boot();
  await shell(before, "systemctl start redis-sentinel.service");
  await begin(before);
  assert.is((await untilOneMaster()).name, after.name);
  assert.is(await quiet(before, "redis-cli MGET old new | paste -sd' '"), "1 1");
});

test("after a power cut of all, one that lost its disk among them, the data are there", async () => {
  const before = await whole();
  await shell(before, 'redis-cli SET kept 1; [ "$(redis-cli WAIT 2 5000)" = 2 ]');
  await everywhere((machine) => machine.vanish());
  await everywhere((machine) => machine.boot());
  await shell(before, "rm -rf /var/lib/redis-group /var/lib/redis-sentinel");
  await sentinels();
  await everywhere(begin);
  await untilOneMaster();

  await everywhere(async (machine) =>
    assert.is(await quiet(machine, "redis-cli GET kept"), "1", machine.name),
  );
});

test("of two masters that do not know of each other, most sentinels' one stays", async () => {
  const master = await whole();
  const odd = machines.find((machine) => machine.name !== master.name) as Machine;
  await shell(
    odd,
    "redis-cli REPLICAOF NO ONE; redis-cli -p 26379 SENTINEL REMOVE redis; redis-cli -p 26379 SENTINEL MONITOR redis $1 6379 2",
    odd.address,
  );

  assert.is((await untilOneMaster()).name, master.name);
});

test.run();
test.run();
