// A feature works on the leader through controllers, which are notified when units, machines or members change. This
// file has the types with which a feature declares them, and its other hooks into the leader's work.

import type { Changes, Command } from "../cluster/command.ts";
import type { View } from "../schedule/view.ts";
import type { Leader } from "./leader.ts";
import type { AllowedLoss, MoveConsent, MovingUnits, Preparation } from "./planned-moves.ts";

/** What a feature adds to the work of a leader. */
export interface ControllerHooks {
  /** The tasks that every leader runs for the length of its term. */
  readonly controllers?: readonly ControllerDefinition[];
  /** The last check of a request's command, by its idempotency key. Throws to refuse it. */
  checkProposal?(leader: Leader, command: Command, key: string): void;
  /** Called before every command is proposed. What the feature proposes here precedes it in the log. */
  beforeProposal?(leader: Leader, command: Command): void;
  /** The unit that has to restart before `unit` does. */
  restartsAfter?(leader: Leader, unit: string): string | undefined;
  /** What has to reach a machine before a unit starts or stops. Pass it to `leader.startOrder.look` when it may have arrived. */
  awaitedDelivery?(
    leader: Leader,
    step: "start" | "stop",
    unit: string,
    machine: string,
  ): Delivery | undefined;
  /** Runs when the target of a planned move has all files and nothing is stopped yet. Rejects to refuse the move. */
  prepareMove?(
    leader: Leader,
    moving: MovingUnits,
    allowed: AllowedLoss,
    preparation: Preparation,
  ): Promise<MoveConsent>;
  /** Whether units are being moved off this drained machine, or are about to be. */
  isMovingUnitsOff?(leader: Leader, machine: string): boolean;
  /** Whether a change of this unit can give it a failover target, which is then prepared at once. */
  electsFailoverTarget?(unit: string): boolean;
  /** The times after which the feature must know that this machine is silent, however long the lease is. */
  silenceLimitsMs?(view: View, machine: string): readonly number[];
}

/** Something other than a unit that a start or stop waits for. No unit has such a name. */
export type Delivery = `its ${string}`;

export const isDelivery = (awaited: string | undefined): awaited is Delivery =>
  awaited?.startsWith("its ") === true;

/** `units` and `machines`: their replicated state, or what the leader observes of them · `members`: the Raft configuration. */
export type WatchSubject = "units" | "machines" | "members";

/** A task of the leader. Most are a queue: see `createQueue`. */
export interface Controller {
  /** Called with all keys of a watched subject when the term begins, and then with those that may have changed. */
  look?(keys: Iterable<string>, subject: WatchSubject): void;
  /** Called for each applied log entry, after `look` for its machines and before `look` for its units. */
  changed?(changes: Changes): void;
  /** Called when the term ends. */
  end(): void;
}

/**
 * With a `name`, the controller becomes that member of `Leader`, which its feature declares by declaration merging.
 * A `label` only identifies it in `Order`.
 */
export type ControllerDefinition = {
  readonly watches?: readonly WatchSubject[];
} & (
  | {
      [Name in keyof Leader]: {
        readonly name: Name;
        readonly label?: never;
        create(leader: Leader): Leader[Name] & Controller;
      };
    }[keyof Leader]
  | { readonly name?: never; readonly label: string; create(leader: Leader): Controller }
);
