import { givenName } from "../../core/cluster/naming.ts";
import type { Enrolment } from "../../core/cluster/state.ts";
import type { Leader } from "../../core/leader/leader.ts";
import type { Requests } from "../../core/leader/requests/requests.ts";
import type { Consensus } from "../../core/raft/consensus.ts";
import type { MemberReport } from "../contract/member.ts";
import type { MachineRef } from "../contract/words.ts";
import type { MachineRequests } from "./machine-requests.ts";

/** What the leader answers requests with. */
export interface Leading {
  readonly leader: Leader;
  readonly requests: Requests;
  readonly consensus: Consensus;
  readonly machineRequests: MachineRequests;
  /** The latest report of each member that answers. */
  readonly reports?: ReadonlyMap<string, MemberReport>;
}

export const revisionOf = ({ leader }: Leading) => ({ revision: leader.watchers.revision() });

/** The revision that has the result of an order. */
export const revisionAfter = async (leading: Leading, order: Promise<unknown>) => {
  await order;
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
