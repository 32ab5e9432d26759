import type { RequestCommand } from "../../../core/cluster/command.ts";
import { failureOfMove, whyTakenBack } from "../../../core/cluster/placement-history.ts";
import { isEmptied } from "../../../core/cluster/placements.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { servingStatusOn } from "../../../core/leader/decisions/status.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { moveGroup } from "../../../core/leader/moves/planned-moves.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue } from "../../../core/leader/queue.ts";
import { awaitChange } from "../../../core/leader/watchers.ts";
import type { View } from "../../../core/schedule/view.ts";
import { movingTo } from "../../../core/schedule/wanted.ts";
import { describeError } from "../../../util/error.ts";
import {
  assignedInGroup,
  machineOfPrimary,
  mustLeave,
  switchingOver,
} from "../../replica-sets/decisions/assignments.ts";
import { primaryUnitOf } from "../../replica-sets/options.ts";
import type { ReplicaSetRecord } from "../../replica-sets/state/replica-sets.ts";
import { mayLoseData } from "../state/reboots.ts";

/** Longest wait for the move of one group before the next one begins, in milliseconds. */
const MOVE_MS_MAX = 120_000;
/** Delay before another try if no machine takes a unit, in milliseconds. A change of a machine or of the unit ends it. */
const REFUSED_MS = 30_000;
/** Delay before another try if a unit came back from its move, in milliseconds. Each try interrupts the unit. */
const RETURNED_MS = 600_000;

/** Longest wait for the primaries of replica sets before the moves begin anyway, in milliseconds. */
const SWITCHOVER_MS_MAX = 30_000;
const SWITCHOVER_POLL_MS = 100;

/** The progress of draining a machine. */
export interface DrainProgress {
  /** How many units are still placed there. */
  readonly left: number;
  /** The unit whose group is being moved away. */
  readonly moving: string | null;
  /** Units that stay for now, and why. */
  readonly stuck: readonly { readonly unit: string; readonly reason: string }[];
}

/**
 * Moves all units of machines that are drained, or about to reboot, to others: one group after another, by planned moves. The
 * state says which machines these are, so the next leader goes on with it.
 */
export interface Drains {
  changed(changes: { readonly units: Iterable<string>; readonly machines: ReadonlySet<string> }): void;
  /** Tries all units of the machine again, also those that came back. */
  retry(machine: string): void;
  /** Undefined: it is neither drained nor about to reboot. */
  progress(machine: string): DrainProgress | undefined;
  end(): void;
}

/** A unit that has to leave a drained machine, with its group. */
interface Departing {
  readonly unit: string;
  readonly machine: string;
}

interface Stuck {
  readonly reason: string;
  readonly returned: boolean;
  readonly untilMs: number;
}

export function createDrains(context: Leader): Drains {
  const { view, clock, propose, log, plannedMoves, watchers } = context;
  const over = new AbortController();
  const stuck = new Map<string, Stuck>();
  let current: Departing | undefined;
  /** The machines of units whose move outlasted MOVE_MS_MAX. A large restore can take hours. */
  const slow = new Map<string, string>();

  const isStuck = (unit: string) => (stuck.get(unit)?.untilMs ?? 0) > clock.now();
  const isMovable = (unit: string) =>
    view.state.units.has(unit) && assignedInGroup(view.catalog, unit).length === 0;
  const next = (): Departing | undefined => {
    for (const machine of view.state.machines.values())
      for (const unit of isEmptied(view.state, machine) ? [...view.placedOn(machine.id)].sort() : [])
        if (!isStuck(unit) && movingTo(view, unit) === undefined && isMovable(unit))
          return { unit, machine: machine.id };
    return undefined;
  };
  const agree = async (command: RequestCommand): Promise<unknown> => resultOf(await propose(command));
  const moveAway = async (unit: string, machine: string): Promise<void> => {
    const group = view.catalog.group(unit);
    const hold = (reason: string, returned: boolean): void => {
      const untilMs = clock.now() + (returned ? RETURNED_MS : REFUSED_MS);
      for (const one of new Set([unit, ...group]))
        if (view.placedOn(machine).has(one)) stuck.set(one, { reason, returned, untilMs });
      log("info", `could not move the unit: ${reason}`, { machine, unit });
    };
    try {
      const isDrained = view.state.machines.get(machine)?.isDrained;
      const reason = isDrained ? "its machine is drained" : "its machine is about to reboot";
      const acceptsDataLoss = mayLoseData(view.state, machine);
      const moved = await moveGroup(plannedMoves, { unit, to: undefined, reason, acceptsDataLoss }, agree);
      const isOver = () => moved.units.every((one) => movingTo(view, one) === undefined);
      const waiting = { clock, watchers, signal: over.signal };
      const done = await awaitChange(waiting, moved.units, MOVE_MS_MAX, () => isOver() || undefined);
      const where = view.state.machines.get(moved.to)?.address ?? moved.to;
      if (done === undefined) for (const one of moved.units) slow.set(one, machine);
      if (done === undefined) return hold(`the move to ${where} is taking longer than expected`, false);
      if (moved.units.some((one) => view.placedOn(machine).has(one)))
        hold(whyReturned(view, moved.units, where), true);
    } catch (error) {
      hold(describeError(error), false);
    }
  };
  const awaitsSwitchover = createSwitchoverWait(context);
  /** One group moves after the other, so all of them have one key. */
  const queue = createQueue<Departing>(context, {
    decide: () => {
      const task = next();
      if (awaitsSwitchover(task?.machine)) return { againMs: SWITCHOVER_POLL_MS };
      const waitMs = [...stuck.values()].map(({ untilMs }) => untilMs - clock.now()).filter((ms) => ms > 0);
      return task ? { task } : waitMs.length > 0 ? { againMs: Math.min(...waitMs) } : {};
    },
    perform: async (_, { unit, machine }) => {
      current = { unit, machine };
      await moveAway(unit, machine);
      current = undefined;
    },
  });
  // It must not run while an entry is being applied.
  const begin = () => queueMicrotask(() => queue.look(["drain"]));

  const forget = (isMeant: (unit: string, each: Stuck) => boolean): void => {
    for (const [unit, each] of stuck) if (isMeant(unit, each)) stuck.delete(unit);
  };
  begin();
  return {
    changed: ({ units, machines }) => {
      const changed = new Set(units);
      forget((unit, { returned }) => !returned && (machines.size > 0 || changed.has(unit)));
      forget((unit) => !view.state.placements.has(unit));
      for (const unit of slow.keys()) if (movingTo(view, unit) === undefined) slow.delete(unit);
      begin();
    },
    retry: (machine) => {
      forget((unit) => view.placedOn(machine).has(unit));
      begin();
    },
    progress: (machine) => {
      const record = view.state.machines.get(machine);
      if (!record || !isEmptied(view.state, record)) return undefined;
      const here = [...view.placedOn(machine)].filter((unit) => mustLeave(view, unit)).sort();
      const held = here.flatMap((unit) => {
        const reason = isStuck(unit) ? stuck.get(unit)?.reason : undefined;
        return reason === undefined ? [] : [{ unit, reason }];
      });
      const isArriving = (unit: string) => !here.includes(unit) && movingTo(view, unit) !== undefined;
      const arriving = [...slow].find(([unit, from]) => from === machine && isArriving(unit))?.[0];
      return {
        left: here.length,
        moving:
          current?.machine === machine ? current.unit : (arriving ?? switchingOver(view, machine) ?? null),
        stuck: held,
      };
    },
    end: () => {
      over.abort();
      queue.end();
    },
  };
}

function whyReturned({ state: { events } }: View, units: readonly string[], target: string): string {
  const failed = failureOfMove(events, units)?.unit ?? "it";
  return whyTakenBack(events, units) ?? `${failed} did not become active on ${target} and was moved back`;
}

/** A service may fail to start while its database has no primary, so the moves off a machine follow its switchovers. */
function createSwitchoverWait({
  view,
  clock,
  situation,
}: LeaderContext): (machine: string | undefined) => boolean {
  let sinceMs: number | undefined;
  const isArriving = ([template, set]: readonly [string, ReplicaSetRecord]): boolean => {
    const unit = primaryUnitOf(template);
    const { state } = servingStatusOn(situation(), unit, machineOfPrimary(set) ?? "");
    return view.state.units.get(unit)?.desired === "launched" && state !== "ready";
  };
  return (machine) => {
    const isSwitching =
      machine !== undefined &&
      (switchingOver(view, machine) !== undefined || [...view.state.replicaSets].some(isArriving));
    sinceMs = isSwitching ? (sinceMs ?? clock.now()) : undefined;
    return sinceMs !== undefined && clock.now() - sinceMs < SWITCHOVER_MS_MAX;
  };
}
