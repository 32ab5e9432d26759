import { worded } from "../../../core/cluster/event-kinds.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { sleep } from "../../../util/clock.ts";
import { FlotillaError } from "../../../util/error.ts";
import { isRoundOn, type RebootTurn } from "../state/reboots.ts";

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
const LOOK_MS = 200;

/** `whyNotYet`: why the machine with the turn must not go down yet; undefined: it may. */
export function createRebootLocks(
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
        await sleep(clock, LOOK_MS);
      }
    },
    unlock: async (machine) => {
      const turn = own(machine);
      if (turn) resultOf(await propose({ kind: "reboot-over", machine: turn.machine, bootId: turn.bootId }));
    },
  };
}
