// An operator who takes silent machines for dead ones. The commands make the client's real check from a simulated workstation,
// and then send the real requests. A rescue and a restore follow the steps of bootstrap, whose own code needs real machines.

import { refuseIfAnswering, type Workstation } from "../../../../src/core/absence/workstation.ts";
import { restoreState } from "../../../../src/core/cluster/restore.ts";
import { loadState, saveState } from "../../../../src/core/cluster/state.ts";
import { sleep } from "../../../../src/util/clock.ts";
import { hasCode } from "../../../../src/util/error.ts";
import type { SimulatedMachine } from "../machine/machine.ts";
import { createHistory } from "./history.ts";
import {
  crashMember,
  createSimulatedMember,
  foundCluster,
  type SimulatedMember,
  startMember,
} from "./member.ts";
import { createOperators, type Operators } from "./operators.ts";
import { isLeading, type Stage } from "./stage.ts";

/** The name of the operator's host in the cuts of the network. */
export const WORKSTATION = "workstation";

const PATIENCE_MS = 20_000;

/** The hosts on one side of a partition. */
export interface Side {
  readonly members: readonly SimulatedMember[];
  readonly machines: readonly SimulatedMachine[];
}

/** Each command resolves with whether it was accepted. */
export interface OutageOperator {
  confirmDead(machine: SimulatedMachine): Promise<boolean>;
  removeMachine(machine: SimulatedMachine): Promise<boolean>;
  removeMember(member: SimulatedMember, host: SimulatedMachine): Promise<boolean>;
  acceptLoss(unit: string, holder: SimulatedMachine): Promise<boolean>;
  forgetData(unit: string, holder: SimulatedMachine): Promise<boolean>;
  rescue(lost: readonly SimulatedMachine[]): Promise<boolean>;
  /** Enrols and adopts the machines of the operator's side. The stage then has the members of the new cluster. */
  restore(snapshot: string): Promise<void>;
}

/** `side` is the part of the cluster that the operator believes to be alive. */
export function createOutageOperator(stage: Stage, side: Side): OutageOperator {
  const { clock, cuts, judge, trace } = stage.world;
  const deadline = (): number => clock.now() + PATIENCE_MS;
  let members = side.members;

  let operators: Operators | undefined =
    members.length > 0 ? createOperators(members, stage.world, "outage") : undefined;

  const reaches = (from: string, { id, boot }: SimulatedMachine): boolean =>
    boot !== undefined && !cuts.has(from, id) && !cuts.has(id, from);

  const workstation: Workstation = {
    lookFor: async ({ id }) => {
      const isSeen = stage.machines.some((machine) => machine.id === id && reaches(WORKSTATION, machine));
      return isSeen ? [{ kind: "machine", at: id }] : [];
    },
    warn: trace,
  };

  const areSilent = async (machines: readonly SimulatedMachine[]): Promise<boolean> => {
    const sought = machines.map(({ id }) => ({ id, address: id, port: 22, user: "root" }));
    try {
      await refuseIfAnswering(workstation, sought, "the command is refused");
      return true;
    } catch (error) {
      if (!hasCode(error, "machine-alive")) {
        throw error;
      }

      trace(`operator: ${error.message}`);
      return false;
    }
  };

  /** The excuse depends on the network itself, not on what the product has found out about it. */
  const assertOff = (machine: SimulatedMachine): void => {
    const witnesses = [WORKSTATION, ...members.map(({ id }) => id)];
    if (!witnesses.some((witness) => reaches(witness, machine))) {
      judge.excuse(machine.id, true);
    }
  };

  const confirmDead = (machine: SimulatedMachine): Promise<boolean> => {
    assertOff(machine);
    return operators!.confirmDead(machine, deadline());
  };

  const restore = async (snapshot: string): Promise<void> => {
    members = await foundSuccessor(stage, side, snapshot);
    operators = createOperators(members, stage.world, "successor");

    for (const machine of side.machines) {
      await operators.enrol(machine, deadline());
    }

    for (const machine of side.machines) {
      await operators.adopt(machine, deadline());
    }
  };

  return {
    restore,
    confirmDead: async (machine) => (await areSilent([machine])) && confirmDead(machine),
    removeMachine: async (machine) => (await areSilent([machine])) && operators!.remove(machine, deadline()),
    acceptLoss: async (unit, holder) =>
      (await areSilent([holder])) && operators!.acceptLoss(unit, deadline()),
    forgetData: async (unit, holder) =>
      (await areSilent([holder])) && operators!.forgetData(unit, deadline()),
    removeMember: async ({ id }, host) => {
      const consensus = members.find(isLeading)?.running?.consensus;
      if (!consensus || !(await areSilent([host]))) {
        return false;
      }

      await consensus.remove(id);
      return true;
    },
    rescue: async (lost) => {
      if (members.some(isLeading) || !(await areSilent(lost))) {
        return false;
      }

      await restore(members[0]!.running!.replica.snapshot());
      for (const machine of lost) {
        await confirmDead(machine);
        await operators!.remove(machine, deadline());
      }

      return true;
    },
  };
}

/** Replaces the members of this side with one of a new cluster, which is as cut off as the side's first machine. */
async function foundSuccessor(
  { members, machines, world }: Stage,
  side: Side,
  snapshot: string,
): Promise<SimulatedMember[]> {
  const { clock, cuts } = world;
  world.trace("operator: founds the successor of the cluster");

  for (const member of side.members) {
    crashMember(member, world);
    member.isGone = true;
  }

  const common = { timeDaemon: members[0]!.timeDaemon, history: createHistory(world) };
  const successor = createSimulatedMember("s1.0", common, world);
  for (const { id } of machines) {
    if (cuts.has(side.machines[0]!.id, id)) {
      cuts.cut(successor.id, id);
      cuts.cut(id, successor.id);
    }
  }

  const state = restoreState(loadState(snapshot), "restored", { savedAt: clock.now(), at: clock.now() });
  await foundCluster([successor], saveState(state), world);
  await startMember(successor, machines, world);
  members.splice(0, members.length, successor);
  await sleep(clock, 2_000);

  return [successor];
}
