import type { Consensus } from "../../../../src/core/raft/consensus.ts";
import { sleep } from "../../../../src/util/clock.ts";
import type { SimulatedMachine } from "../machine/machine.ts";
import { crashMember, createSimulatedMember, type SimulatedMember, startMember } from "./member.ts";
import { isLeading } from "./stage.ts";
import type { World } from "./world.ts";

/** People who change the members of the cluster: one change at a time, each asked for until it is done. */
export interface Membership {
  isChanging(): boolean;
  /** Adds a member, removes one, lets another lead, or replaces one that has lost its disk. */
  change(): Promise<void>;
  /** Adds a member, and waits until it votes. */
  join(name: string): Promise<void>;
}

const votersMax = 5;
const patienceMs = 4_000;

export function createMembership(
  members: SimulatedMember[],
  machines: readonly SimulatedMachine[],
  world: World,
): Membership {
  const { clock, random, trace, mutant } = world;
  let isChanging = false;
  let joined = 0;

  const leader = () => members.find(isLeading)?.running?.consensus;

  /** A leader that dies answers nothing. */
  const isDone = (work: Promise<void>): Promise<boolean> =>
    Promise.race([
      work.then(
        () => true,
        () => false,
      ),
      sleep(clock, patienceMs).then(() => false),
    ]);

  const insist = async (what: string, run: (leader: Consensus) => Promise<void> | undefined) => {
    trace(`operator: ${what}`);
    for (;;) {
      const asked = leader();
      const work = asked && run(asked);
      if (work && (await isDone(work))) return;

      await sleep(clock, 300 + random() * 700);
    }
  };

  const join = async (name: string): Promise<void> => {
    const id = `${name}.${++joined}`;
    const member = createSimulatedMember(id, members[0]!, world);
    members.push(member);
    void startMember(member, machines, world);
    await insist(`add ${id}`, (asked) => asked.addLearner(id, id));

    await insist(`wait for ${id}`, (asked) =>
      asked.members().some((one) => one.id === id && one.isVoter) ? Promise.resolve() : undefined,
    );
  };

  const leave = (id: string) => insist(`remove ${id}`, (asked) => asked.remove(id));

  /** Only its own disk knows what it has voted for: without it the member is another one. */
  const loseDisk = async (member: SimulatedMember): Promise<void> => {
    const { id } = member;
    trace(`${id} loses its disk`);
    crashMember(member, world);

    if (mutant === "disk-lost") {
      members.splice(members.indexOf(member), 1);
      const again = createSimulatedMember(id, member, world);
      members.push(again);
      return void startMember(again, machines, world);
    }

    member.isGone = true;
    await leave(id);
    await join(id.slice(0, id.indexOf(".")));
  };

  const changeOnce = async (): Promise<void> => {
    const asked = leader();
    const voters = asked?.status().voters ?? [];
    const one = members.find(({ id }) => id === voters[Math.floor(random() * voters.length)]);
    const chance = random();

    if (!asked || !one) return;

    if (chance < 0.25) {
      await isDone(asked.transferLeadership(random() < 0.5 ? one.id : undefined));
    } else if (chance < 0.5 && voters.length < votersMax) {
      await join(`n${joined + 1}`);
    } else if (chance < 0.75 && voters.length > 1) {
      await leave(one.id);
      if (random() < 0.5) return;

      crashMember(one, world);
      one.isGone = true;
    } else if (voters.length > 2) {
      await loseDisk(one);
    }
  };

  return {
    join,
    isChanging: () => isChanging,
    change: async () => {
      if (isChanging) return;

      isChanging = true;
      await changeOnce();
      isChanging = false;
    },
  };
}
