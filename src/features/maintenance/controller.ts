// Carries out reboots, both those of `flotillactl machine reboot` and those that a machine's update agent requests. It
// gathers the facts for decisions.ts, which chooses each step, and then performs that step. controller/drains.ts
// empties the machine first.

import { worded } from "../../core/cluster/events.ts";
import type { MachineRecord } from "../../core/cluster/state.ts";
import type { LeaderContext } from "../../core/leader/context.ts";
import type { ControllerHooks } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../core/leader/queue.ts";
import { hostOf } from "../../core/raft/address.ts";
import { sleep } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import { machineOfPrimary } from "../datasets/state/replica-set.ts";
import { createDrains, type Drains } from "./controller/drains.ts";
import {
  BUSY_MS_MAX,
  decideReboot,
  inRebootOrder,
  isLeadersMachine,
  type RebootFacts,
  type RebootTask,
  rebootObstacle,
  runningJob,
  slotObstacle,
  standbysOf,
} from "./decisions.ts";
import { inhibited } from "./scripts.ts";
import { isRebooting, isRollingRebootOn, type RebootSlot } from "./state.ts";

declare module "../../core/leader/leader.ts" {
  interface Leader {
    readonly drains: Drains;
    readonly reboots: Reboots;
  }
}

interface PlannedReboot {
  readonly machine: MachineRecord;
  /** Why it needs a reboot. Undefined if it does not, or was not asked. */
  readonly need: string | undefined;
}

/**
 * Reboots machines one at a time, and grants the reboot slot to update agents. The slot and the remaining machines are in
 * the replicated state, so the next leader can continue.
 */
interface Reboots extends LeaderComponent, RebootLocks {
  /** The machines in reboot order. With `isIfNeeded`, only those that report that they need a reboot. */
  plan(machines: readonly string[], isIfNeeded: boolean): Promise<readonly PlannedReboot[]>;
  /** Why a machine cannot reboot now, if there is a reason. */
  obstacle(machine: MachineRecord): string | undefined;
  /** Like `obstacle`, and with the volumes, jobs and inhibitor locks that only delay a reboot. */
  waitsFor(machine: MachineRecord): string | undefined;
  /** The state of the machine that holds the slot. decisions.ts describes the states. */
  stepOf(slot: RebootSlot): "leaving" | "rebooting" | "settling";
}

/** Reboots are polled, because there is no notification when a member has caught up or a unit cannot move. */
const POLL_MS = 500;

const votersOf = ({ voters, consensus }: Leader): RebootFacts["voters"] =>
  voters().map((member) => ({
    id: member.id,
    host: hostOf(member),
    isLeader: member.id === consensus.id,
    status: consensus.health(member.id)?.status ?? "down",
  }));

function pendingWithdrawal({ view: { state }, upstreams }: Leader): string | undefined {
  const unit = isRebooting(state, state.rebootTurn?.machine ?? "") ? upstreams.cachedBy() : undefined;
  return unit && `the earlier records of ${unit} have not expired`;
}

function createReboots(context: Leader): Reboots {
  const { view, clock, propose, controllers, situation, log, drains } = context;
  const { state } = view;
  const volumes = context.syncVolumes.reboots;
  let sent: RebootSlot | undefined;
  let blocked: { readonly slot: RebootSlot; readonly sinceMs: number } | undefined;
  let cancel: (() => void) | undefined;

  const wasSent = ({ machine, bootId }: RebootSlot) => sent?.machine === machine && sent.bootId === bootId;

  const facts = (): RebootFacts => ({
    voters: votersOf(context),
    checks: context,
    volumes,
    drainOf: drains.progress,
    pendingWithdrawal: () => pendingWithdrawal(context),
    wasSent,
  });

  const perform = async (task: RebootTask): Promise<void> => {
    if (task.do === "propose") return void resultOf(await propose(task.command));
    if (task.do === "hand-over") return context.handOver();

    // A prepared volume cannot fail over, so the machine is first asked whether it would reboot. An update agent decides that itself.
    const isDryRun = task.do === "prepare-volumes";
    if (isDryRun && task.slot.isLock) return volumes.prepare();

    const { machine, bootId } = task.slot;
    const { link } = controllers.get(machine) ?? {};
    if (!link) throw new FlotillaError("machine-away", "the machine is not connected", { at: machine });

    const refusal = await link.reboot(bootId, { isDryRun });
    if (refusal?.includes(inhibited)) {
      if (blocked?.slot !== task.slot) blocked = { slot: task.slot, sinceMs: clock.now() };

      // The queue retries a failed task.
      if (clock.now() - blocked.sinceMs < BUSY_MS_MAX) {
        throw new FlotillaError("not-well", inhibited, { at: machine });
      }
    }

    blocked = undefined;
    if (refusal !== undefined) {
      const reason = `machine ${machine} refused to reboot: ${refusal}`;
      return void resultOf(await propose({ kind: "reboots-stopped", reason }));
    }

    if (isDryRun) return volumes.prepare();
    sent = task.slot;
    log("notice", "rebooting the machine", { machine });
  };

  const queue = createQueue<RebootTask>(context, {
    decide: () => decideReboot(situation(), facts()),
    perform: (_, task) => perform(task),
  });

  const look = (): void => {
    if (cancel || (!state.rebootTurn && !isRollingRebootOn(state))) return;

    cancel = clock.after(POLL_MS, () => {
      cancel = undefined;
      queue.look(["reboots"]);
      look();
    });
  };

  const obstacle = (machine: MachineRecord) => rebootObstacle(situation(), facts(), machine);

  const hasReturned = ({ id }: MachineRecord): boolean =>
    state.rebootTurn?.machine === id && !isRebooting(state, id);

  const waitsFor = (machine: MachineRecord) =>
    obstacle(machine) ??
    volumes.obstacle(hasReturned(machine) ? undefined : machine.id) ??
    runningJob(situation(), machine) ??
    pendingWithdrawal(context) ??
    (blocked?.slot === state.rebootTurn ? inhibited : undefined);

  look();
  return {
    ...createRebootLocks(context, waitsFor, (slot) => slotObstacle(situation(), facts(), slot)),
    plan: async (ids, isIfNeeded) => {
      const machines = ids.flatMap((id) => state.machines.get(id) ?? []);
      const planned = await Promise.all(
        machines.map(async (machine) => ({
          ...{ id: machine.id, machine },
          need: isIfNeeded ? await needOf(context, machine) : undefined,
          standbys: standbysOf(view, machine.id),
          hasLeader: isLeadersMachine(facts(), machine),
          hasPrimary: [...state.replicaSets.values()].some((set) => machineOfPrimary(set) === machine.id),
          exclusive: [...view.placedOn(machine.id)].filter((unit) => state.placements.get(unit)?.exclusive)
            .length,
        })),
      );

      return inRebootOrder(planned.filter(({ need }) => !isIfNeeded || need !== undefined));
    },
    stepOf: (slot) => {
      const machine = state.machines.get(slot.machine);
      if (!machine || hasReturned(machine)) return "settling";
      return machine.status !== "up" || wasSent(slot) ? "rebooting" : "leaving";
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

/** The reboot slot as update agents use it. They reboot their machines themselves. */
interface RebootLocks {
  /**
   * Grants the slot, and resolves once the machine is drained. Rejects with "reboot-turn-taken", "not-well" or, while units
   * are still moving, "units-moving". A repeated call continues to wait.
   */
  lock(machine: MachineRecord): Promise<void>;
  /** Releases the slot if the machine's update agent holds it. */
  unlock(machine: MachineRecord): Promise<void>;
}

/** How long the request of an update agent is held open. */
const ANSWER_MS_MAX = 20_000;
const LOCK_POLL_MS = 200;

function createRebootLocks(
  { view: { state }, clock, propose }: LeaderContext,
  obstacle: (machine: MachineRecord) => string | undefined,
  slotObstacle: (slot: RebootSlot) => string | undefined,
): RebootLocks {
  const own = ({ id }: MachineRecord) =>
    state.rebootTurn?.isLock && state.rebootTurn.machine === id ? state.rebootTurn : undefined;

  const take = async (machine: MachineRecord): Promise<void> => {
    const { rebootTurn: slot } = state;
    if (slot || isRollingRebootOn(state)) {
      const who = slot
        ? `machine ${slot.machine} holds the reboot slot`
        : "a rolling reboot is already in progress";
      throw new FlotillaError("reboot-turn-taken", who);
    }

    const problem = obstacle(machine);
    if (problem !== undefined) throw new FlotillaError("not-well", `cannot reboot a machine now: ${problem}`);

    const { id, bootId } = machine;
    resultOf(await propose({ kind: "reboot-turn", machine: id, bootId: bootId ?? "", isLock: true }));
  };

  return {
    lock: async (machine) => {
      if (own(machine)?.bootId !== machine.bootId) await take(machine);
      const giveUpAtMs = clock.now() + ANSWER_MS_MAX;
      for (;;) {
        const slot = own(machine);
        if (!slot) {
          const stop = state.events.findLast(({ kind }) => kind === "reboots-stopped");
          throw new FlotillaError("not-well", stop ? worded(stop).message : "the reboot slot was revoked");
        }

        const why = slotObstacle(slot);
        if (why === undefined) return;
        if (clock.now() >= giveUpAtMs) {
          throw new FlotillaError("units-moving", `the machine holds the reboot slot, but must wait: ${why}`);
        }

        await sleep(clock, LOCK_POLL_MS);
      }
    },
    unlock: async (machine) => {
      const slot = own(machine);
      if (slot) resultOf(await propose({ kind: "reboot-over", machine: slot.machine, bootId: slot.bootId }));
    },
  };
}

export const hooks: ControllerHooks = {
  controllers: [
    { name: "drains", create: createDrains },
    { name: "reboots", watches: ["machines"], create: createReboots },
  ],
  isMovingUnitsOff: ({ drains }, machine) =>
    drains.hasUntriedUnits(machine) || Boolean(drains.progress(machine)?.moving),
};
