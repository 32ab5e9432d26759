// A user whose unit finds no machine needs to know why. Every placement rule reports its objection in the form that
// this file defines. constraint.ts collects the objections.

import type { Enrolment } from "../cluster/state.ts";

/** Why a machine cannot take a unit; `machine` is null where no machine could. */
export interface Refusal {
  readonly machine: string | null;
  /** The option or state that forbids it: `MachineMetadata=`, `Conflicts=`, `status`, ... */
  readonly constraint: string;
  readonly message: string;
}

export type Refuse = (constraint: string, message: string) => void;

/** Sorts refusals for display. Machines are tried in the order of their load, which varies. */
export function byMachine({ machine: a }: Refusal, { machine: b }: Refusal): number {
  return a === b ? 0 : (a ?? "") < (b ?? "") ? -1 : 1;
}

export const witnessRefusal = ({ id }: Enrolment): Refusal => ({
  machine: id,
  constraint: "role",
  message: "the machine is a witness",
});
