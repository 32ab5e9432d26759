import { test } from "uvu";
import * as assert from "uvu/assert";
import { whyWaiting } from "../../../../src/features/datasets/decisions/placement.ts";
import { acceptDataLoss } from "../../../../src/features/datasets/requests.ts";
import { database, unit } from "../decisions/database.ts";

/** The database has moved to m2, which is cut off before the leader has recorded the start there. */
async function afterUnseenStart(limit) {
  const cluster = await database({ limit });
  const { machines, move, cutOff, pass, home, state } = cluster;
  machines.m2.link.markData = async () => "unmarked";
  assert.is(await move("m2"), "ok");
  assert.equal([home(unit), state.newestData.get(unit).machine], ["m2", "m1"]);

  await pass(10_000);
  const back = cutOff("m2");
  await pass(200_000);
  return { ...cluster, back };
}

for (const limit of [null, "5s"]) {
  test(`with the limit ${limit}, a service waits for the machine where it may have started`, async () => {
    const { home, back, pass, leader } = await afterUnseenStart(limit);
    assert.is(home(unit), undefined);
    assert.match(whyWaiting(leader.view, unit), /may have started on machine m2.*accept-loss/);

    back();
    await pass(60_000);
    assert.is(home(unit), "m2");
    leader.end();
  });
}

test("consent ends that wait", async () => {
  const { home, outcome, requests, key, leader } = await afterUnseenStart(null);
  assert.is(await outcome(acceptDataLoss(requests, unit, key())), "ok");
  assert.ok(["m1", "m3"].includes(home(unit)));
  leader.end();
});

test("within its limit, the service fails over", async () => {
  const { home, leader } = await afterUnseenStart("5min");
  assert.ok(["m1", "m3"].includes(home(unit)));
  leader.end();
});

test.run();
