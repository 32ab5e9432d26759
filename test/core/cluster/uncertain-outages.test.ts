import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewHistory } from "../../../src/api/routes/placement.ts";
import { worded } from "../../../src/core/cluster/events.ts";
import { leaseTarget } from "../../../src/core/lease/paths.ts";
import { leading } from "../leader/leading.ts";
import { fakeMachine } from "../leader/link.ts";

const unit = "db.service";
const service = "[Service]\nExecStart=/bin/db\n[X-Flotilla]\nExclusive=yes\n";

const messagesOf = ({ replica }, kind: string): string =>
  replica.state.events
    .map(worded)
    .flatMap((event) => (event.kind === kind ? event.message : []))
    .join("\n");

for (const [afterMs, isLowerBound] of [
  [2_000, true],
  [120_000, false],
] as const) {
  test(`a reboot ${afterMs / 1000} s after an outage of the cluster may hide a fence: ${isLowerBound}`, async () => {
    const cluster = await leading("m1");
    await cluster.start({ [unit]: service });
    await cluster.leader.propose({ kind: "cluster-returned", renewedUntil: null });
    await cluster.pass(afterMs);

    cluster.cutOff("m1");
    await cluster.pass(2_000);
    cluster.machines.m1 = fakeMachine("m1", "second-boot");
    cluster.machines.m1.active.set(leaseTarget, "active");
    await cluster.pass(30_000);

    assert.match(messagesOf(cluster, "recovered"), isLowerBound ? /outage of at least \d/ : /outage of \d/);
    assert.is(viewHistory(cluster.replica.state, unit).at(-1).isAwayLowerBound ?? false, isLowerBound);
  });
}

for (const [delay, expected] of [
  ["infinity", /is down$/],
  ["1min", /is down, [1-9][\d.]+ s before the failover delay ended$/],
] as const) {
  test(`a confirmation names the rest of the failover delay only if it ends: ${delay}`, async () => {
    const cluster = await leading("m1", "m2");
    await cluster.start({ [unit]: `${service}FailoverDelay=${delay}\n` });
    cluster.cutOff("m1");
    await cluster.pass(2_000);
    cluster.leader.signOfLife = async () => undefined;
    await cluster.requests.confirmDead("m1", "boot-of-m1", "operator", "dead");

    assert.match(messagesOf(cluster, "released"), expected);
    assert.match(viewHistory(cluster.replica.state, unit)[0].proven, expected);
  });
}

test.run();
