// Records the numeric IDs that a service's account, and the other owners of its files, have had on its machines. After a
// restore, they tell to which account a file with one of these IDs belongs.

import { type ApplyContext, decision, done } from "../../core/cluster/command.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import { inForce } from "../../core/cluster/replay.ts";
import type { Answer } from "../../core/cluster/state.ts";

/** The User= and Group= of a service. Either may be empty. */
export interface Account {
  readonly user: string;
  readonly group: string;
}

export interface FileOwner {
  readonly kind: "user" | "group";
  readonly name: string;
  readonly id: number;
}

/** An account, with its IDs on the machines that the service has been placed on. A snapshot may have any of them. */
export interface DataOwner extends Account {
  readonly uids: readonly number[];
  readonly gids: readonly number[];
  /** The accounts that owned its files on each machine where it has run, the topmost first. */
  readonly byMachine?: Readonly<Record<string, readonly FileOwner[]>>;
}

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** By service. Like the data, an entry outlives its unit. */
    readonly dataOwners: Map<string, DataOwner>;
  }
}

function setOwner(
  { state, changes }: ApplyContext,
  { unit, owner }: { unit: string; owner: DataOwner },
): Answer {
  state.dataOwners.set(unit, owner);
  changes.units.add(unit);
  return done();
}

const commands = {
  "data-owner": decision(setOwner, { format: ({ owner }) => owner.byMachine !== undefined && 19 }),
};

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ dataOwners: new Map() }),
  commands,
  // The services that already run must be looked at.
  formatRaised: ({ state, changes }) => {
    if (inForce(state, "data-owners")) for (const unit of state.newestData.keys()) changes.units.add(unit);
  },
};
