import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  createReachabilityCheck,
  type ReachabilityOptions,
} from "../../../../src/core/leader/reachability.ts";
import type { ReachReport, ReachResult } from "../../../../src/core/machine/probes/ssh-port.ts";
import { sleep } from "../../../../src/util/clock.ts";
import { testCluster } from "../../cluster/state.ts";
import { testContext } from "../test-context.ts";

/** Member a leads machines m1, m2 and m3, and has lost those that `views.a` does not hear. */
function situation(
  views: Record<string, Partial<Record<string, ReachResult>>>,
  more: { behind?: string[]; dumb?: string[]; isBlackout?: boolean } = {},
) {
  const cluster = testCluster("m1", "m2", "m3");
  const asked: string[] = [];
  const transfers: string[] = [];
  const probedAtMs: number[] = [];

  const report = (member: string): ReachReport => ({
    ...{ m1: "banner", m2: "banner", m3: "banner" },
    ...views[member],
  });

  const context = testContext(cluster, {
    reach: async (machines, members = Object.keys(views)) => {
      asked.push(`${members}: ${machines}`);
      if (more.isBlackout && asked.filter((one) => one.startsWith("a:")).length > 1) {
        return new Map([["a", { m2: "packet" }]]);
      }

      const answering = members.filter((member) => !more.dumb?.includes(member));
      if (answering.length < members.length) await sleep(context.clock, 550);
      return new Map(answering.map((member) => [member, report(member)]));
    },
  });

  let handedOverAtMs: number | undefined;
  const consensus: ReachabilityOptions["consensus"] = {
    id: "a",
    members: () => Object.keys(views).map((id) => ({ id, address: "", isVoter: true, announced: undefined })),
    health: (member) => ({ status: more.behind?.includes(member) ? "behind" : "up", lag: 0 }),
    probePaths: async () => void probedAtMs.push(context.clock.now()),
    transferLeadership: async (to = "") => {
      transfers.push(to);
      handedOverAtMs = context.clock.now();
    },
  };

  const reachability = createReachabilityCheck({
    ...{ context, consensus, onChecked: () => {} },
    replica: { handedOverAtMs: () => handedOverAtMs },
    isReady: (machine) => report("a")[machine] === "banner",
  });

  const lose = async (machine: string) => {
    await context.propose({ kind: "suspect", machine, reason: "silence" });
    reachability.away(machine);
    await context.clock.advance(context.clock.now() + 100);
  };

  const events = () => cluster.state.events.map(({ kind }) => kind);
  return { context, reachability, lose, asked, transfers, probedAtMs, events, views };
}

test("leadership goes to a member that reaches what this one has lost", async () => {
  const { lose, reachability, transfers, asked, events } = situation({
    a: { m2: "silence" },
    b: {},
    c: { m1: "silence" },
  });

  await lose("m2");
  assert.equal(asked, ["b: m2", "c: m2", "a: m2", "b,c: m1,m2,m3", "a: m2"]);
  assert.equal(reachability.reachedBy("m2"), ["b", "c"]);
  assert.equal(transfers, ["b"]);
  assert.equal(events().slice(-2), ["hand-over", "reached"]);
});

test("it goes before those have answered who cannot: one of them may run on the lost machine", async () => {
  const { lose, transfers } = situation({ a: { m2: "silence" }, b: {}, c: {} }, { dumb: ["c"] });
  await lose("m2");
  assert.equal(transfers, ["b"]);
});

test("not to one that would lose as many, or lags behind, or has no banner to show", async () => {
  const cut = { m2: "silence" } as const;
  for (const { transfers, lose } of [
    situation({ a: cut, b: { m3: "silence" } }),
    situation({ a: cut, b: {} }, { behind: ["b"] }),
    situation({ a: cut, b: { m2: "packet" } }),
  ]) {
    await lose("m2");
    assert.equal(transfers, []);
  }
});

test("nor when the machine answers this one as well, if only to refuse: its link is not broken", async () => {
  const { lose, transfers } = situation({ a: { m2: "packet" }, b: {} });
  await lose("m2");
  assert.equal(transfers, []);
});

test("a leader that loses a machine which still answers tries full-sized packets", async () => {
  for (const [answer, probes] of [
    ["packet", 1],
    ["silence", 0],
  ] as const) {
    const { lose, probedAtMs } = situation({ a: { m2: answer }, b: { m2: answer } });
    await lose("m2");
    assert.is(probedAtMs.length, probes, answer);
  }
});

test("no handover when a blackout ends between this leader's probe and those of the others", async () => {
  const { lose, transfers } = situation({ a: { m2: "silence" }, b: {} }, { isBlackout: true });
  await lose("m2");
  assert.equal(transfers, []);
});

test("a machine that has accepted this leader is neither probed nor a reason to hand over", async () => {
  const { context, lose, transfers, asked } = situation({
    a: { m1: "silence", m2: "silence" },
    b: { m2: "silence" },
  });
  context.controllers.set("m1", { phase: "connecting", obeysSinceMs: 0 });
  await lose("m2");
  assert.equal(transfers, []);
  assert.equal(asked, ["b: m2", "a: m2"]);
});

test("nor while a machine is shutting down", async () => {
  const { context, lose, transfers } = situation({ a: { m2: "silence" }, b: {} });
  await context.propose({ kind: "drain", machine: "m3", bootId: "boot-of-m3" });
  await lose("m2");
  assert.equal(transfers, []);
});

test("a link that flaps does not make leadership flap, and a lost machine is not knocked at all the time", async () => {
  const { context, reachability, lose, transfers, asked } = situation({ a: { m2: "silence" }, b: {} });
  await lose("m2");

  for (let n = 0; n < 100; n++) {
    reachability.away("m2");
    await context.clock.advance(context.clock.now() + 100);
  }

  assert.is(transfers.length, 1);
  assert.ok(asked.length <= 8, `asked ${asked.length} times in 10 s`);

  await context.clock.advance(context.clock.now() + 10_000);
  reachability.away("m2");
  await context.clock.advance(context.clock.now() + 100);
  assert.is(transfers.length, 2);
});

test("a machine that is lost while the others look for another is looked for at once", async () => {
  const { context, reachability, views, asked } = situation({ a: { m2: "silence" }, b: { m2: "silence" } });
  reachability.away("m2");
  Object.assign(views.a!, { m1: "silence" });
  reachability.away("m1");
  await context.clock.advance(context.clock.now() + 100);
  assert.equal(asked.slice(0, 4), ["b: m2", "a: m2", "b: m1,m2", "a: m1,m2"]);
});

test.run();
