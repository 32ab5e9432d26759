import { test } from "uvu";
import * as assert from "uvu/assert";
import { createReplica, type Replica } from "../../../../src/core/cluster/apply.ts";
import { emptyState, saveState } from "../../../../src/core/cluster/state.ts";
import { type Formats, floorFormat } from "../../../../src/core/format.ts";
import { decideFormat } from "../../../../src/core/leader/decisions/reports.ts";
import type { Leader } from "../../../../src/core/leader/leader.ts";
import { defaultLease } from "../../../../src/core/lease/bound.ts";
import { announce, haveCommonFormat } from "../../../../src/core/raft/announcement.ts";
import type { Consensus } from "../../../../src/core/raft/consensus.ts";
import { followLeadership } from "../../../../src/daemon/leadership.ts";
import { systemClock } from "../../../../src/util/clock.ts";
import type { FlotillaError } from "../../../../src/util/error.ts";
import { silentLog } from "../../../../src/util/log.ts";
import { createLoopback, leaderOf, type Seat, until } from "../../raft/loopback.ts";
import { workWhenElected } from "../elected.ts";

const member = (max: number | undefined) => ({
  announced: max === undefined ? undefined : { ...announce(), formats: { min: 1, max } },
});

test("a format is raised as far as the oldest member goes, and never past one that has not said", () => {
  const raise = { task: { kind: "raise-format", to: 2 } };
  assert.equal(decideFormat(1, [member(2), member(3), member(2)]), raise);
  assert.equal(decideFormat(2, [member(2), member(3), member(2)]), {});
  assert.equal(decideFormat(1, [member(3), member(undefined)]), {});
});

interface Running {
  readonly replica: Replica;
  readonly consensus: Consensus;
  leader: Leader | undefined;
  fatal: FlotillaError | undefined;
}

const loopback = await createLoopback();
test.after(() => loopback.close());

/** A member of a version that understands these formats, on the real wire and disk, with the leader's work. */
async function run(seat: Seat, understood: Formats): Promise<Running> {
  const replica = createReplica(systemClock, understood);
  const running = { replica, leader: undefined, fatal: undefined } as unknown as Running;

  const onFatal = (error: FlotillaError) => {
    running.fatal = error;
  };

  const consensus = await loopback.open(seat, replica, { understood, onFatal });
  workWhenElected(consensus, replica, (leader) => {
    running.leader = leader;
  });
  return Object.assign(running, { consensus });
}

test("members of neighbouring versions side by side: the format follows the last one, a member that goes back stops", async () => {
  const seats = await Promise.all(["m1", "m2", "m3"].map((name) => loopback.seat(name)));
  await loopback.found(seats, saveState({ ...emptyState(defaultLease), cluster: "c", format: 18 }));

  const first = { min: 1, max: 18 };
  const [second, third] = [19, 20].map((max) => ({ min: 1, max })) as [Formats, Formats];
  const members = await Promise.all(seats.map((seat, n) => run(seat, n === 2 ? first : second)));

  const restart = async (n: number, understood: Formats) => {
    members[n]!.leader?.end();
    await members[n]!.consensus.close();
    members[n] = await run(seats[n]!, understood);
  };

  const leading = async (among = members) => {
    await leaderOf(among.map(({ consensus }) => consensus));
    return until("a leader at work", () => among.find(({ leader }) => leader)?.leader);
  };

  const order = async (ttlMs: number, among = members) => {
    const answer = await (await leading(among)).propose({
      kind: "set-lease",
      lease: { ...defaultLease, ttlMs },
    });
    assert.ok(answer.ok, JSON.stringify(answer));
    await until("all have it", () => among.every(({ replica }) => replica.state.lease.ttlMs === ttlMs));
  };

  const formats = () => members.map(({ replica }) => replica.state.format);

  await order(4_000);
  await until("all are heard", () => members.every(({ consensus }) => consensus.members().every(isHeard)));
  assert.equal(formats(), [18, 18, 18]);

  await restart(2, second);
  await until("format 19", () => formats().every((format) => format === 19));

  await restart(0, third);
  await restart(1, third);
  await order(5_000);
  assert.equal(formats(), [19, 19, 19]);

  await restart(2, third);
  await until("format 20", () => formats().every((format) => format === 20));
  await order(6_000);
  assert.is(new Set(members.map(({ replica }) => replica.snapshot())).size, 1);

  // Its log or its snapshot says what the older program cannot know.
  members[2]!.leader?.end();
  await members[2]!.consensus.close();

  const stopped = await run(seats[2]!, second).then(
    async (running) => {
      const fatal = await until("it stops", () => running.fatal);
      await running.consensus.close();
      return fatal;
    },
    (error: FlotillaError) => error,
  );
  assert.is(stopped.code, "format-unknown");
  assert.match(stopped.message, /has storage format 20, but this flotillad supports formats [13] to 19/);

  await order(7_000, members.slice(0, 2));
  for (const { leader, consensus } of members.slice(0, 2)) {
    leader?.end();
    await consensus.close();
  }
});

const isHeard = ({ announced }: { readonly announced: unknown }) => announced !== undefined;

test("a leader raises an old format to the floor before it begins, and does not wait for an absent member", async () => {
  const seats = await Promise.all(["a1", "a2", "a3"].map((name) => loopback.seat(name)));
  await loopback.found(seats, saveState({ ...emptyState(defaultLease), cluster: "c", format: 3 }));

  const formatsAtStart: number[] = [];
  const start = async (seat: Seat) => {
    const replica = createReplica(systemClock);
    const consensus = await loopback.open(seat, replica, {});
    const options = { consensus, replica, clock: systemClock, random: Math.random, log: silentLog };
    const leadership = followLeadership(options, {}, assert.unreachable);
    leadership.onChange(() => leadership.leading() && formatsAtStart.push(replica.state.format));
    return { consensus, replica, leadership };
  };

  const members = await Promise.all(seats.slice(0, 2).map(start));
  try {
    await until("a leader at work", () => formatsAtStart.length > 0);
    assert.is(formatsAtStart[0], floorFormat);
    await until("both have it", () => members.every(({ replica }) => replica.state.format === floorFormat));
  } finally {
    for (const { leadership, consensus } of members) {
      leadership.end();
      await consensus.close();
    }
  }
});

test("members have no format in common below the floor", () => {
  const upTo = (max: number) => haveCommonFormat({ min: 1, max }, { min: 1, max: floorFormat + 1 });
  assert.equal([floorFormat - 1, floorFormat, floorFormat + 2].map(upTo), [false, true, true]);
});

test.run();
