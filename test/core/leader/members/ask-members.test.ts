import { test } from "uvu";
import * as assert from "uvu/assert";
import { reachQuery } from "../../../../src/api/contract/machine.ts";
import type { Replica } from "../../../../src/core/cluster/apply.ts";
import { askMembers, reachLimitMs } from "../../../../src/core/leader/reachability.ts";
import { leaseParameters } from "../../../../src/core/lease/bound.ts";
import type { ReachReport } from "../../../../src/core/machine/probes/ssh-port.ts";
import type { Consensus } from "../../../../src/core/raft/consensus.ts";
import { createVirtualClock } from "../../../tools/sim/clock.ts";
import { testCluster } from "../../cluster/state.ts";

test("all members are asked at once; one that is down, and one that answers late, are left out", async () => {
  const clock = createVirtualClock();
  const { state } = testCluster("m1", "m2");
  const members = ["a", "b", "c", "d"].map((id) => ({ id, address: "", isVoter: true }));
  const asked: string[] = [];

  const reach = async (
    member: string,
    machines: readonly string[],
    limitMs: number,
  ): Promise<ReachReport> => {
    asked.push(`${member} ${machines} ${limitMs}`);
    if (member === "c") throw new Error("down");

    await new Promise<void>((resolve) => clock.after(member === "d" ? 5_000 : 10, resolve));
    return { m1: "banner", m2: member === "a" ? "silence" : "packet" };
  };

  const options = { consensus: { members: () => members } as unknown as Consensus, clock, reach };
  const answered = askMembers({ ...options, replica: { state } as unknown as Replica }, ["m1", "m2"]);

  assert.equal(
    asked,
    ["a", "b", "c", "d"].map((id) => `${id} m1,m2 400`),
  );

  await clock.advance(1_000);
  assert.equal(
    [...(await answered)],
    [
      ["a", { m1: "banner", m2: "silence" }],
      ["b", { m1: "banner", m2: "packet" }],
    ],
  );
});

test("whatever the lease, a member can be asked for so long", () => {
  for (const ttlMs of [1_000, 2_400, 20_000, 60_000]) {
    const limit = reachLimitMs(leaseParameters({ ttlMs }));
    assert.ok(Number.isInteger(limit), `${limit}`);
    assert.ok(reachQuery.safeParse({ machines: "m1", limit }).success, `${limit}`);
  }
});

test.run();
