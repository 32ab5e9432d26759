import { worded } from "../../../core/cluster/event-kinds.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type Part } from "../../../core/leader/queue.ts";
import { hostOf } from "../../../core/raft/address.ts";
import { sleep } from "../../../util/clock.ts";
import { FlotillaError } from "../../../util/error.ts";
import { machineOfPrimary } from "../../replica-sets/decisions/assignments.ts";
import {
  BUSY_MS_MAX,
  decideReboot,
  inRebootOrder,
  isLeadersMachine,
  type RebootFacts,
  type RebootTask,
  runningJob,
  whyNotDown,
  whyNotYet,
} from "../decisions/reboot.ts";
import { inhibited } from "../scripts/reboot.ts";
import { isRoundOn, type RebootTurn } from "../state/reboots.ts";

/** A machine as it would be rebooted now. */
export interface PlannedReboot {
  readonly machine: MachineRecord;
  /** Why it needs a reboot; undefined: it was not asked, or need not. */
  readonly need: string | undefined;
}

/**
 * Reboots machines, one at a time, and gives updaters their turn. The members agree on whose turn it is and who follows, so the
 * next leader goes on with it.
 */
export interface Reboots extends Part, RebootLocks {
  /** The machines in the order in which they would go; `isIfNeeded`: without those that need no reboot, as they say. */
  plan(machines: readonly string[], isIfNeeded: boolean): Promise<readonly PlannedReboot[]>;
  /** Why a machine must not go down now; undefined: it may. */
  obstacle(machine: MachineRecord): string | undefined;
  /** Like `obstacle`, and with the jobs and inhibitor locks that only delay a reboot. */
  waitsFor(machine: MachineRecord): string | undefined;
  /** How far the machine with the turn is: its units leave, it is away, or it is back and not all is well yet. */
  stepOf(turn: RebootTurn): "leaving" | "rebooting" | "settling";
}

/** How often a reboot is looked after, in milliseconds: nothing tells when a member has caught up or a unit cannot move. */
const LOOK_MS = 500;

export function createReboots(context: Leader): Reboots {
  const { view, clock, propose, controllers, situation, log, consensus, drains } = context;
  const { state } = view;
  let sent: RebootTurn | undefined;
  let blocked: { readonly turn: RebootTurn; readonly sinceMs: number } | undefined;
  let cancel: (() => void) | undefined;

  const wasSent = ({ machine, bootId }: RebootTurn) => sent?.machine === machine && sent.bootId === bootId;
  const facts = (): RebootFacts => ({
    voters: context.voters().map((member) => ({
      id: member.id,
      host: hostOf(member),
      isLeader: member.id === consensus.id,
      status: consensus.health(member.id)?.status ?? "down",
    })),
    checks: context,
    drainOf: drains.progress,
    wasSent,
  });
  const perform = async (task: RebootTask): Promise<void> => {
    if (task.do === "agree") return void resultOf(await propose(task.command));
    if (task.do === "hand-over") return context.handOver();
    const { machine, bootId } = task.turn;
    const { link } = controllers.get(machine) ?? {};
    if (!link) throw new FlotillaError("machine-away", "the machine is not connected", { at: machine });
    const refusal = await link.reboot(bootId);
    if (refusal?.includes(inhibited)) {
      if (blocked?.turn !== task.turn) blocked = { turn: task.turn, sinceMs: clock.now() };
      // The queue retries a failed task.
      if (clock.now() - blocked.sinceMs < BUSY_MS_MAX)
        throw new FlotillaError("not-well", inhibited, { at: machine });
    }
    blocked = undefined;
    if (refusal !== undefined) {
      const reason = `machine ${machine} refused to reboot: ${refusal}`;
      return void resultOf(await propose({ kind: "reboots-stopped", reason }));
    }
    sent = task.turn;
    log("notice", "rebooting the machine", { machine });
  };
  const queue = createQueue<RebootTask>(context, {
    decide: () => decideReboot(situation(), facts()),
    perform: (_, task) => perform(task),
  });
  const look = (): void => {
    if (cancel || (!state.rebootTurn && !isRoundOn(state))) return;
    cancel = clock.after(LOOK_MS, () => {
      cancel = undefined;
      queue.look(["reboots"]);
      look();
    });
  };
  const obstacle = (machine: MachineRecord) => whyNotDown(situation(), facts(), machine);
  const waitsFor = (machine: MachineRecord) =>
    obstacle(machine) ??
    runningJob(situation(), machine) ??
    (blocked?.turn === state.rebootTurn ? inhibited : undefined);
  look();
  return {
    ...createRebootLocks(context, waitsFor, (turn) => whyNotYet(situation(), facts(), turn)),
    plan: async (ids, isIfNeeded) => {
      const machines = ids.flatMap((id) => state.machines.get(id) ?? []);
      const planned = await Promise.all(
        machines.map(async (machine) => ({
          ...{ id: machine.id, machine },
          need: isIfNeeded ? await needOf(context, machine) : undefined,
          hasLeader: isLeadersMachine(facts(), machine),
          hasPrimary: [...state.replicaSets.values()].some((set) => machineOfPrimary(set) === machine.id),
          exclusive: [...view.placedOn(machine.id)].filter((unit) => state.placements.get(unit)?.exclusive)
            .length,
        })),
      );
      return inRebootOrder(planned.filter(({ need }) => !isIfNeeded || need !== undefined));
    },
    stepOf: (turn) => {
      const machine = state.machines.get(turn.machine);
      if (machine?.bootId !== turn.bootId) return "settling";
      return machine.status !== "up" || wasSent(turn) ? "rebooting" : "leaving";
    },
    obstacle,
    waitsFor,
    look,
    end: () => {
      cancel?.();
      queue.end();
    },
  };
}

async function needOf({ controllers }: LeaderContext, machine: MachineRecord): Promise<string | undefined> {
  const { link, problem } = controllers.get(machine.id) ?? {};
  if (link) return link.askForReboot();
  throw new FlotillaError(
    "not-well",
    `cannot check whether the machine needs a reboot: ${problem ?? machine.status}`,
    {
      at: machine.id,
    },
  );
}

/** Turns for updaters, which reboot their machines themselves. */
export interface RebootLocks {
  /**
   * Gives the machine the turn, and resolves once its units have left it. Rejects with "reboot-turn-taken", "not-well" or, while
   * its units still leave, "units-moving": asked again, it goes on where it was.
   */
  lock(machine: MachineRecord): Promise<void>;
  /** Takes the turn back if the machine's updater has it. */
  unlock(machine: MachineRecord): Promise<void>;
}

/** How long an updater waits for its answer, in milliseconds. */
const ANSWER_MS_MAX = 20_000;
const LOCK_POLL_MS = 200;

/** `whyNotYet`: why the machine with the turn must not go down yet; undefined: it may. */
function createRebootLocks(
  { view: { state }, clock, propose }: LeaderContext,
  obstacle: (machine: MachineRecord) => string | undefined,
  whyNotYet: (turn: RebootTurn) => string | undefined,
): RebootLocks {
  const own = ({ id }: MachineRecord) =>
    state.rebootTurn?.isLock && state.rebootTurn.machine === id ? state.rebootTurn : undefined;
  const take = async (machine: MachineRecord): Promise<void> => {
    const { rebootTurn: turn } = state;
    if (turn || isRoundOn(state)) {
      const who = turn
        ? `machine ${turn.machine} holds the reboot slot`
        : "a rolling reboot is already in progress";
      throw new FlotillaError("reboot-turn-taken", who);
    }
    const trouble = obstacle(machine);
    if (trouble !== undefined) throw new FlotillaError("not-well", `cannot reboot a machine now: ${trouble}`);
    const { id, bootId } = machine;
    resultOf(await propose({ kind: "reboot-turn", machine: id, bootId: bootId ?? "", isLock: true }));
  };
  return {
    lock: async (machine) => {
      if (own(machine)?.bootId !== machine.bootId) await take(machine);
      const giveUpAtMs = clock.now() + ANSWER_MS_MAX;
      for (;;) {
        const turn = own(machine);
        if (!turn) {
          const stop = state.events.findLast(({ kind }) => kind === "reboots-stopped");
          throw new FlotillaError("not-well", stop ? worded(stop).message : "the reboot slot was revoked");
        }
        const why = whyNotYet(turn);
        if (why === undefined) return;
        if (clock.now() >= giveUpAtMs)
          throw new FlotillaError("units-moving", `the machine holds the reboot slot, but must wait: ${why}`);
        await sleep(clock, LOCK_POLL_MS);
      }
    },
    unlock: async (machine) => {
      const turn = own(machine);
      if (turn) resultOf(await propose({ kind: "reboot-over", machine: turn.machine, bootId: turn.bootId }));
    },
  };
}
