import { restoreState } from "../../../../src/core/cluster/restore.ts";
import { loadState, saveState } from "../../../../src/core/cluster/state.ts";
import { attachUnitName } from "../../../../src/features/volumes/options.ts";
import { sleep } from "../../../../src/util/clock.ts";
import type { SimulatedMachine } from "../machine/machine.ts";
import { createHistory } from "./history.ts";
import {
  clusterId,
  crashMember,
  createSimulatedMember,
  emptyCluster,
  foundCluster,
  startMember,
} from "./member.ts";
import { createOperators } from "./operators.ts";
import { isLeading, type Stage } from "./stage.ts";
import { drawLease } from "./terms.ts";

/** What a cluster that has ended had sent is there by then. */
const lateMs = 3_000;

/** Another cluster beside the one that lives, which must neither start nor stop anything there (lease.md, rule 9). */
export interface Twin {
  /** Somebody saves a snapshot, which is restored later. */
  save(): void;
  /** Somebody restores a snapshot into a new cluster, and adopts every machine of the old one, or none. */
  restore(untilMs: number): void;
  /** Somebody enrols the machines in a cluster of their own. */
  enrol(untilMs: number): void;
  has(member: string): boolean;
  end(): void;
}

export function createTwin({ members, machines, operators, world }: Stage): Twin {
  const { clock, random, trace, storage, judge } = world;
  let twins: ReturnType<typeof createSimulatedMember>[] = [];

  const found = async (state: string): Promise<void> => {
    const common = { timeDaemon: members[0]!.timeDaemon, history: createHistory(world) };
    const count = random() < 0.5 ? 1 : 3;
    twins = Array.from({ length: count }, (_, n) => createSimulatedMember(`t${n + 1}.0`, common, world));
    await foundCluster(twins, state, world);
    for (const twin of twins) void startMember(twin, machines, world);
  };

  /** The volume may be where the living cluster never had it: nothing proves to that one that it is unused. */
  const detachLeft = (): void => {
    const owner = storage.owner("vault");
    const isUsed = judge
      .copies()
      .some(({ unit, machine }) => unit === attachUnitName("vault") && machine === owner);
    if (owner !== undefined && !isUsed) storage.detach("vault", owner, owner);
  };

  /** A machine without a past obeys whoever comes first; people give back what they have taken so. */
  const giveBack = (): void => {
    for (const machine of machines) {
      machine.givenUp.clear();
      if ((machine.boot?.run.registered?.cluster ?? clusterId) !== clusterId) machine.powerOff();
    }

    if (twins.length > 0) detachLeft();
  };

  /** The old cluster goes on moving units about until its last machine is taken from it. */
  const takeAll = async (unknown: readonly SimulatedMachine[], untilMs: number): Promise<void> => {
    const people = createOperators(twins, world);

    // As with bootstrap, the machines that joined after the snapshot are enrolled before the adoption.
    for (const machine of unknown) {
      if (!(await people.enrol(machine, untilMs))) {
        return;
      }
    }

    for (let moved = 0; moved < 6; moved++) {
      await sleep(clock, random() * 2_000);
      const running = world.judge.copies().filter(({ isExclusive }) => isExclusive);
      const unit = running[Math.floor(random() * running.length)]?.unit;
      if (unit !== undefined) void operators.move(unit, undefined, untilMs);
    }

    const first = Math.floor(random() * machines.length);
    for (const machine of [...machines.slice(first), ...machines.slice(0, first)]) {
      await sleep(clock, random() * 1_000);
      await people.adopt(machine, untilMs);
    }
  };

  let saved: string | undefined;

  const save = (): void => {
    saved ??= members.find(isLeading)?.running?.replica.snapshot();
  };

  return {
    save,
    restore: (untilMs) => {
      save();
      if (saved === undefined || twins.length > 0) return;

      trace("operator: restores a snapshot beside the living cluster");
      const when = { savedAt: clock.now(), at: clock.now() };
      const state = loadState(saved);
      const isAdopting = world.isRestoring || random() < 0.5;
      const unknown = machines.filter(({ id }) => !state.machines.has(id));

      void found(saveState(restoreState(state, "restored", when))).then(() => {
        if (isAdopting) void takeAll(unknown, untilMs);
      });
    },
    enrol: (untilMs) => {
      if (twins.length > 0) return;

      trace("operator: founds another cluster");
      void found(emptyCluster("neighbour", drawLease(random))).then(() => {
        const operators = createOperators(twins, world);
        for (const machine of machines) if (random() < 0.6) void operators.enrol(machine, untilMs);
      });
    },
    has: (member) => twins.some(({ id }) => id === member),
    end: () => {
      for (const twin of twins) {
        crashMember(twin, world);
        twin.isGone = true;
      }

      giveBack();
      clock.after(lateMs, giveBack);
    },
  };
}
