import { test } from "uvu";
import * as assert from "uvu/assert";
import { draftOf } from "../../../src/core/schedule/draft.ts";
import { choosePlacement } from "../../../src/core/schedule/schedule.ts";
import { createView } from "../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { datasetInVolume } from "../../../src/features/datasets/options/data.ts";
import { derivedUnitsFor } from "../../../src/features/datasets/scripts/derived-units.ts";
import { planRebalance } from "../../../src/features/maintenance/decisions/rebalance.ts";
import { simulateLoss } from "../../../src/features/readiness/decisions/loss.ts";
import { chooseMachine } from "../../../src/features/sync-volumes/decisions/volume.ts";
import { testCluster } from "../../core/cluster/state.ts";
import { leading } from "../../core/leader/leading.ts";
import { finish } from "../../finish.ts";
import { GIB, mirrored } from "./volume.ts";

const [db, rival] = ["db.service", "rival.service"];
const plain = "[Service]\nExecStart=/bin/db\n";
const named = `${plain}[X-Container]\nContainerName=db\n`;

/** The service runs on a, and has its second copy on b. */
function scene(placements = {}) {
  const cluster = testCluster("a", "b", "c");
  const service = parseUnit(db, `${named}[X-Flotilla]\nData=/srv/db\nDataStandby=sync\n`);
  const paths = { directory: datasetInVolume(db), mounts: ["/srv/db"] };
  const units = [service, ...derivedUnitsFor(service, { paths, standby: undefined })];
  const texts = Object.fromEntries(units.map(({ name, text }) => [name, text]));

  cluster.submit({ ...texts, [rival]: named, "web.service": plain }, "launched");
  cluster.state.syncVolumes.set(db, mirrored);

  const view = () => createView(cluster.state, parseUnit);
  for (const [unit, machine] of Object.entries({ [db]: "a", ...placements })) {
    cluster.do({ ...choosePlacement(view(), unit).decision, machine, bootId: `boot-of-${machine}` });
  }

  return view();
}

test("a rival avoids the machine of the second copy", () => {
  assert.is(choosePlacement(scene(), rival).decision.machine, "c");
});

test("the reason of a rebalance does not count the derived units", () => {
  const [{ reason }] = finish(planRebalance(scene({ "web.service": "a" }), 1, () => true));
  assert.match(reason, /^\S+ has 2 units and \S+ has 0$/);
});

test("rebalance moves another unit there instead", () => {
  const view = scene({ [rival]: "c", "web.service": "c" });
  const plan = JSON.stringify(finish(planRebalance(view, 1, () => true)));
  assert.match(plan, "web.service");
  assert.not.match(plan, rival);
});

test("a second copy avoids a rival's machine", () => {
  const seen = { surveyOf: () => ({ missing: [], freeBytes: 9 * GIB }) };
  assert.is(chooseMachine(scene({ [rival]: "b" }), db, GIB, seen, ["a"]), "c");
});

test("the rehearsal of a failover fails while a rival runs there", async () => {
  const { leader } = await leading("a", "b", "c");
  const [free, taken] = ["c", "b"].map((machine) => {
    const view = scene({ [rival]: machine });
    const now = { ...leader.situation(), view };
    return finish(simulateLoss(now, finish(draftOf(view)), "a", false)).groups[0];
  });
  assert.equal([free.to, taken.to], ["b", undefined]);
  assert.match(taken.refusals[0].message, "needs the container name db, which rival.service uses");
});

test.run();
