// The part of volumes in a planned reboot. It is kept in memory: a new leader prepares the reboot again.

import { isRebooting } from "../../../core/cluster/placements.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import type { RebootSlot } from "../../maintenance/state.ts";
import { describeMissing } from "../decisions/observations.ts";
import { awaitsCopy, dependsOn, isRebuilding } from "../decisions/reboots.ts";
import { orderFor } from "../decisions/transitions.ts";

export interface VolumeReboots {
  /** Why the `next` machine, or else any machine, must not reboot yet. */
  obstacle(next?: string): string | undefined;
  /** Whether a rebuild is making progress. */
  isRebuilding(): boolean;
  /** Lets the primaries write without the machine that holds the slot. */
  prepare(): void;
  preparation(): "needed" | "pending" | "done";
  departing(): string | undefined;
  /** What a machine is missing after its reboot. One that could not hold a copy before does not count. */
  regression(machine: string): string | undefined;
}

/** A prepared volume cannot fail over, so it is mirrored again if the reboot is delayed for longer than this. */
const PREPARED_MS_MAX = 60_000;

export function createVolumeReboots(leader: Leader, reconsider: () => void): VolumeReboots {
  const { clock, view } = leader;
  const { state } = view;
  let last: { readonly slot: RebootSlot; readonly untilMs: number; readonly wasAble: boolean } | undefined;

  const prepared = (): typeof last => (last?.slot === state.rebootTurn ? last : undefined);
  const missingOn = (machine: string) => leader.syncVolumes.surveyOf(machine)?.missing;

  const volumes = () =>
    [...state.syncVolumes].flatMap(([name, volume]) =>
      volume.access === "down" ? [] : { name, volume, seen: leader.syncVolumes.observe(name) },
    );

  const departing = (): string | undefined => {
    const { slot, untilMs = 0 } = prepared() ?? {};
    return slot && clock.now() < untilMs && isRebooting(state, slot.machine) ? slot.machine : undefined;
  };

  return {
    departing,
    obstacle: (next) => {
      const exposed = volumes().find(({ name, volume, seen }) => awaitsCopy(name, volume, seen, next));
      if (exposed) return `the volume of ${exposed.volume.unit} does not have two good copies`;

      const { slot, wasAble } = prepared() ?? {};
      return slot && wasAble && volumes().length > 0 && !missingOn(slot.machine)
        ? `machine ${slot.machine} has not been checked for DRBD`
        : undefined;
    },
    isRebuilding: () => volumes().some(({ volume, seen }) => isRebuilding(volume, seen)),
    prepare: () => {
      const slot = state.rebootTurn;
      if (!slot) return;

      last = { slot, untilMs: clock.now() + PREPARED_MS_MAX, wasAble: missingOn(slot.machine)?.length === 0 };
      reconsider();
    },
    preparation: () => {
      const machine = departing();

      // An update agent may hold its slot for long, so its preparation is not renewed.
      if (machine === undefined) return volumes().length > 0 && !prepared()?.slot.isLock ? "needed" : "done";
      return volumes().some(({ volume, seen }) => dependsOn(volume, seen, machine)) ? "pending" : "done";
    },
    regression: (machine) =>
      prepared()?.wasAble || volumes().some(({ volume }) => orderFor(volume, machine))
        ? describeMissing(machine, missingOn(machine))
        : undefined,
  };
}
