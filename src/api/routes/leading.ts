// What the handlers of routes need on the leader. They confirm the leadership before a read, name machines in answers,
// and compute long plans in time slices, so that leases are still renewed.

import { givenName } from "../../core/cluster/machine-names.ts";
import type { Enrolment, MachineRecord } from "../../core/cluster/state.ts";
import type { Leader } from "../../core/leader/leader.ts";
import type { Requests } from "../../core/leader/requests/requests.ts";
import type { Consensus } from "../../core/raft/consensus.ts";
import type { InPieces } from "../../core/schedule/draft.ts";
import { FlotillaError } from "../../util/error.ts";
import type { MachineRef } from "../contract/common.ts";
import type { MemberReport } from "../contract/member.ts";
import type { MachineRequests } from "./machine-requests.ts";

/** The parts of the leader that route handlers use. */
export interface Leading {
  readonly leader: Leader;
  readonly requests: Requests;
  readonly consensus: Consensus;
  readonly machineRequests: MachineRequests;
  /** The latest report of each member that answers. */
  readonly reports?: ReadonlyMap<string, MemberReport>;
}

export const revisionOf = ({ leader }: Leading) => ({ revision: leader.watchers.revision() });

/** Returns the revision that contains the result of a request. */
export const revisionAfter = async (leading: Leading, request: Promise<unknown>) => {
  await request;
  return revisionOf(leading);
};

/** Resolves at the end of this turn of the event loop, when all its requests have arrived. */
let endOfTurn: Promise<void> | undefined;

/**
 * Resolves once Raft confirms that this member leads: a read after it sees everything that was acknowledged before the request.
 * All reads of one turn of the event loop ask together at its end, and share one round of messages. Otherwise the first read
 * would begin a round of its own.
 */
export async function confirmed({ consensus }: Leading): Promise<void> {
  endOfTurn ??= new Promise(setImmediate).then(() => {
    endOfTurn = undefined;
  });
  await endOfTurn;
  await consensus.confirmLeadership();
}

export const refer = (machine: Enrolment): MachineRef => {
  const { id, address } = machine;
  const name = givenName(machine);
  return { id, address, ...(name === undefined ? {} : { name }) };
};

/** A machine by its id. Its address is empty once the cluster has forgotten the machine. */
export const machineRefOf = (
  { leader }: { readonly leader: { readonly view: Pick<Leader["view"], "state"> } },
  id: string,
): MachineRef => {
  const machine = leader.view.state.machines.get(id);
  return machine ? refer(machine) : { id, address: "" };
};

/** The machines where a destroyed unit is still stopping without a placement. Nobody waits for unreachable ones. */
export function remainingCopies({ view: { state }, controllers }: Leader, unit: string): MachineRecord[] {
  if (state.units.has(unit)) return [];

  // A new leader has not yet read the units of a machine to which it is connecting.
  const mayHaveUnit = ({ id, status }: MachineRecord): boolean => {
    const controller = controllers.get(id);
    return controller?.units?.has(unit) ?? (controller?.phase === "connecting" && status === "up");
  };

  const home = state.placements.get(unit)?.machine;
  return [...state.machines.values()].filter(
    (machine) => machine.id !== home && state.loose.get(machine.id)?.includes(unit) && mayHaveUnit(machine),
  );
}

/** Whether the unit exists, or was destroyed and is still stopping. */
export function isKnownUnit(leader: Leader, unit: string): boolean {
  const { units, placements } = leader.view.state;
  return units.has(unit) || placements.has(unit) || remainingCopies(leader, unit).length > 0;
}

/** The time slice after which a plan yields to other work, such as lease renewals. */
const TURN_MS = 5;

const nextTurn = () => new Promise(setImmediate);

/** Settles when the most recently requested plan is complete. */
let last: Promise<unknown> = Promise.resolve();

/** Makes one plan at a time: with several at once, each would take its time slice in every turn of the event loop. */
export function afterOthers<T>(work: () => Promise<T>): Promise<T> {
  const mine = last.then(nextTurn).then(work);
  last = mine.catch(() => {});
  return mine;
}

/** Does all of the work in time slices. Stops when the client has gone. */
export async function inTurns<T>(work: InPieces<T>, signal?: AbortSignal): Promise<T> {
  for (;;) {
    if (signal?.aborted) {
      throw new FlotillaError("interrupted", "the client disconnected before the plan was complete");
    }

    const endsMs = performance.now() + TURN_MS;
    let piece = work.next();
    while (!piece.done && performance.now() < endsMs) piece = work.next();
    if (piece.done) return piece.value;

    await nextTurn();
  }
}
