import { test } from "uvu";
import * as assert from "uvu/assert";
import { restoreState } from "../../../src/core/cluster/restore.ts";
import { testCluster } from "../../core/cluster/state.ts";

const boot = (machine: string) => ({ machine, bootId: `boot-of-${machine}` });

const turn = (machine: string, isLock = false) =>
  ({ kind: "reboot-turn", ...boot(machine), isLock }) as const;

function round() {
  const cluster = testCluster("m1", "m2", "m3");
  for (const id of ["m1", "m2", "m3"]) cluster.machineUp(id);

  const { ok } = cluster.do({ kind: "reboot", machines: [boot("m1"), boot("m2")], mayInterrupt: false });
  assert.ok(ok);
  return cluster;
}

test("whatever a leader believes, one machine has the turn, in its order, while no other is away", () => {
  const cluster = round();

  const refusal = (command: Parameters<typeof cluster.do>[0]) => {
    const answer = cluster.do(command);
    return answer.ok ? undefined : answer.code;
  };

  assert.is(refusal({ kind: "reboot", machines: [boot("m3")], mayInterrupt: false }), "reboots-under-way");
  assert.is(refusal(turn("m2")), "stale-decision");

  cluster.do({ kind: "suspect", machine: "m3", reason: "no answer" });
  assert.is(refusal(turn("m1")), "stale-decision");

  cluster.machineUp("m3");
  assert.is(refusal({ ...turn("m1"), bootId: "earlier" }), "stale-decision");
  assert.is(refusal(turn("m1")), undefined);
  assert.is(refusal(turn("m1")), undefined, "a repeated command changes nothing");
  assert.is(refusal(turn("m2")), "reboot-turn-taken");
  assert.is(refusal(turn("m3", true)), "reboot-turn-taken");

  cluster.machineUp("m1", "next");
  cluster.do({ kind: "reboot-over", ...boot("m1") });
  assert.is(refusal(turn("m2")), undefined);
  assert.equal(cluster.state.rebootRound?.done, ["m1"]);
});

test("a machine with the turn takes no unit in the boot that is to end, and units in the next one", () => {
  const cluster = round();
  cluster.submit({ "x.service": "[Service]\nExecStart=/bin/x\n" }, "launched");

  const units = [{ unit: "x.service", exclusive: false, resources: [] }];

  const place = (bootId: string) =>
    cluster.do({ kind: "place", machine: "m1", bootId, units, reason: "test" }).ok;

  cluster.do(turn("m1"));
  assert.not.ok(place("boot-of-m1"));

  cluster.machineUp("m1", "next");
  assert.ok(place("next"));
});

test("a restored cluster reboots nothing that the old one was asked for", () => {
  const cluster = round();
  cluster.do(turn("m1"));

  const { rebootTurn, rebootRound } = restoreState(cluster.state, "new", { savedAt: 0, at: 0 });
  assert.equal([rebootTurn, rebootRound], [null, null]);
});

test.run();
