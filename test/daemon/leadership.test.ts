import "../member-features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Consensus, RoleChange } from "../../src/core/raft/consensus.ts";
import { followLeadership } from "../../src/daemon/leadership.ts";
import { silentLog } from "../../src/util/log.ts";

type Options = Parameters<typeof followLeadership>[0];

test("a leader whose work cannot begin ends, so that another can lead", async () => {
  let become: (change: RoleChange) => void = () => {};
  const consensus = {
    id: "m1",
    onRole: (listener: typeof become) => {
      become = listener;
    },
    confirmedUntil: () => undefined,
    ledAtMs: () => undefined,
    confirmLeadership: async () => ({ term: 3, index: 7 }),
  } as unknown as Consensus;

  const replica = {
    get state(): never {
      throw new Error("unit app.service cannot be parsed");
    },
  };

  const options = { consensus, replica, log: silentLog } as unknown as Options;
  const reasons: string[] = [];
  const leadership = followLeadership(options, undefined as never, ({ code, cause }) =>
    reasons.push(`${code}: ${cause}`),
  );

  become({ role: "leader", term: 3, leader: "m1" });
  await new Promise(setImmediate);
  assert.equal(reasons, ["leader-failed: Error: unit app.service cannot be parsed"]);
  assert.is(leadership.leading(), undefined);
});

test.run();
