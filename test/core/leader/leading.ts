import "../../member-features.ts";
import { createReplica, type Replica } from "../../../src/core/cluster/apply.ts";
import type { Command } from "../../../src/core/cluster/command.ts";
import type { Enrolment } from "../../../src/core/cluster/state.ts";
import { formats } from "../../../src/core/format.ts";
import type { LeaderOptions } from "../../../src/core/leader/context.ts";
import { type Leader, lead } from "../../../src/core/leader/leader.ts";
import { createRequests, type Requests } from "../../../src/core/leader/requests/requests.ts";
import { defaultLease } from "../../../src/core/lease/bound.ts";
import { leaseTarget } from "../../../src/core/lease/paths.ts";
import type { Consensus } from "../../../src/core/raft/consensus.ts";
import { createVirtualClock, type VirtualClock } from "../../tools/sim/clock.ts";
import { machine } from "../cluster/state.ts";
import { type FakeMachine, fakeMachine } from "./link.ts";

/** A real leader of a cluster without Raft, on machines that do what they are told. */
export interface Leading {
  readonly leader: Leader;
  readonly options: LeaderOptions;
  readonly requests: Requests;
  readonly consensus: Consensus;
  readonly clock: VirtualClock;
  readonly replica: Replica;
  readonly machines: Record<string, FakeMachine>;
  /** The leader's log messages. */
  readonly logged: readonly string[];
  /** The machine that a unit is placed on. */
  home(unit: string): string | undefined;
  /** What each request about backups is answered with. */
  backup: LeaderOptions["backup"];
  /** Lets virtual time pass, in milliseconds. */
  pass(ms: number): Promise<void>;
  start(units: Readonly<Record<string, string>>): Promise<void>;
  /** Nobody reaches the machine from now on; it is as it was then when the returned function lets it be reached again. */
  cutOff(machine: string): () => FakeMachine;
}

const term = 2;

export async function leading(...enrolled: readonly (string | Enrolment)[]): Promise<Leading> {
  const enrolments = enrolled.map((each) => (typeof each === "string" ? machine(each) : each));
  const names = enrolments.map(({ id }) => id);
  const clock = createVirtualClock();
  const replica = createReplica(clock);
  const machines = Object.fromEntries(names.map((name) => [name, fakeMachine(name)]));
  let index = 0;
  const append = (data: string) => ({ result: replica.apply({ index: ++index, term, data }) });
  const command = (command: Command) => append(JSON.stringify({ epoch: term, at: 0, command }));

  command({ kind: "found", cluster: "test", lease: defaultLease });
  // As `init --max-data-loss 5min` and bootstrap leave it. A command would shift the revisions that tests compare.
  replica.state.maxDataLoss = "5min";
  for (const enrolment of enrolments) command({ kind: "enrol", machine: enrolment });
  for (const { active } of Object.values(machines)) active.set(leaseTarget, "active");

  const consensus = {
    propose: async (data: string) => append(data),
    confirmLeadership: async () => ({ term }),
    probePaths: async () => {},
    id: "here",
    confirmedUntil: () => undefined,
    currentAtMs: () => performance.now() - 3_000,
    status: () => ({
      ...{ role: "leader", term, leader: "here", applied: index, commit: index },
      ...{ voters: ["here"], learners: [] },
    }),
    health: () => ({ status: "up", lag: 0 }),
    members: () => [{ id: "here", address: "192.0.2.200:7400", isVoter: true, announced: { formats } }],
    onMembers: () => () => {},
  } as unknown as Consensus;

  const reach = async () => ({});
  const operate = () => Promise.reject(new Error("no device"));
  const registered = new Map<string, number>();

  const connect: LeaderOptions["connect"] = async ({ id }, { nextSeq, onRegistered }) => {
    const seq = nextSeq();
    if (seq <= (registered.get(id) ?? 0)) throw new Error(`refused epoch ${term} ${registered.get(id)}`);

    registered.set(id, seq);
    const link = machines[id]?.link;
    if (!link) throw new Error("no response within 3 s");

    await onRegistered(link.registration);
    return link;
  };

  const logged: string[] = [];
  const log: LeaderOptions["log"] = (_, message) => void logged.push(message);
  const options: LeaderOptions = {
    ...{ consensus, replica, epoch: term, clock, random: () => 0.5, log, clockRatePpm: 1500 },
    ...{ connect, reach, operate, backup: (...asked) => made.backup(...asked) },
  };

  const leader = lead(options);
  const requests = createRequests(leader);

  const pass = async (ms: number) => {
    await new Promise(setImmediate);
    await clock.advance(clock.now() + ms);
  };

  await pass(500);
  let key = 0;
  const made: Leading = {
    ...{ leader, options, requests, consensus, clock, replica, machines, logged, pass },
    backup: () => Promise.reject(new Error("not in this test")),
    home: (unit) => replica.state.placements.get(unit)?.machine,
    start: async (units) => {
      const texts = Object.entries(units).map(([name, text]) => ({ name, text }));
      await requests.submit(texts, { desired: "launched", replace: true }, `start-${++key}`);
      await pass(1000);
    },
    cutOff: (id) => {
      const { link, files, active, started } = machines[id]!;
      delete machines[id];
      link.close();

      return () => {
        const back = fakeMachine(id);
        for (const [path, text] of files) back.files.set(path, text);
        for (const [unit, state] of active) back.active.set(unit, state);
        for (const [unit, generation] of started) back.started.set(unit, generation);
        machines[id] = back;

        return back;
      };
    },
  };

  return made;
}
