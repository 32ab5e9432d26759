import { test } from "uvu";
import * as assert from "uvu/assert";
import { endlessMs } from "../../../../src/core/lease/bound.ts";
import { database, unit } from "../decisions/database.ts";

test("writes under an endless hold count as lost until the machine is confirmed dead", async () => {
  const db = await database({ options: "MaxDataLoss=2min" });
  const { bootId } = db.state.machines.get("m1");
  const untilCs = endlessMs / 10;
  db.cutOff("m1");

  const terms = { maintenance: 0, until: 0, bootId, untilCs, latestCs: untilCs, termMs: endlessMs };
  await db.leader.propose({ kind: "hold", machine: "m1", terms });
  await db.pass(300_000);
  assert.is(db.home(unit), "m1");

  const confirmedAt = db.clock.wall();
  const held = [{ machine: "m1", bootId, units: [...db.state.placements.values()] }];
  await db.outcome(
    db.leader.propose({ kind: "confirm-dead", machine: "m1", held, operator: "root", earlyMs: 0 }),
  );

  assert.ok(db.state.newestData.get(unit).departure.at >= confirmedAt);
  assert.is(db.home(unit), undefined, "the loss exceeds the limit, so the service waits for consent");
});

test.run();
