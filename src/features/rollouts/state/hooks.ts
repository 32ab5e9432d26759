// Registers the feature's fields, commands and events with the core. verification.ts, rollouts.ts, revisions.ts and
// restore-points.ts have the handlers.
//
// The names of stored fields, commands and events are part of the storage format. In them, `contents` means a unit's
// definition, and `trial` its verification.

import { decision, request } from "../../../core/cluster/command.ts";
import type { EventFields, OfUnit, WithReason, Wording } from "../../../core/cluster/events.ts";
import type { StateHooks } from "../../../core/cluster/hooks.ts";
import {
  forgetInRestorePoints,
  recordRestorePoints,
  recordUnfinishedRollback,
  replaceSnapshot,
} from "./restore-points.ts";
import {
  type FormerRevision,
  forgetRevisions,
  type Revision,
  type SharedDefinition,
  sameRevision,
} from "./revisions.ts";
import { advanceRollout, beginRollout, isUnderWay, type PreviousRevision, type Rollout } from "./rollouts.ts";
import {
  afterRequest,
  endVerification,
  submitRevisions,
  type Undone,
  type Verification,
} from "./verification.ts";

// The names of stored fields, commands and events are part of the storage format. In them, `contents` means a unit's definition,
// and `trial` its verification.
declare module "../../../core/cluster/state.ts" {
  interface ClusterState {
    /** The earlier revisions of each unit. */
    readonly formerRevisions: Map<string, readonly FormerRevision[]>;
    /** The definitions of those revisions, by `keyOf`. */
    readonly formerContents: Map<string, SharedDefinition>;
    /** The total length of `formerContents`. */
    formerCharacters: number;
    /** The current or last rollout of each name. */
    readonly rollouts: Map<string, Rollout>;
    /** By global unit, during its rollout. */
    readonly heldBack: Map<string, PreviousRevision>;
  }

  interface UnitRecord {
    /** Present once the unit has been asked to run with this definition. */
    readonly revision?: Revision;
    /** Present until this definition is accepted or rolled back. */
    readonly trial?: Verification;
    /** The last rollback. Present until the next request for the unit. */
    readonly undone?: Undone;
    /** This definition has failed, and is kept because that unit may have migrated data. Present until the next request. */
    readonly migratedBy?: string;
  }
}

declare module "../../../core/cluster/units.ts" {
  interface Submit {
    /** The running units whose new definitions are to be verified. */
    readonly onTrial?: readonly string[];
  }
}

declare module "../../../core/cluster/events.ts" {
  interface EventFields extends RolloutEvents {}
}

type OfRollout = OfUnit & { isRestart: boolean };

interface RolloutEvents {
  kept: OfUnit & WithReason;
  "went-back": OfUnit & WithReason;
  "rollout-started": OfRollout;
  "rollout-completed": OfRollout;
  "rollout-failed": OfRollout & { reason: string | null };
  "rollout-reverting": OfRollout & { reason: string | null };
}

const wording: Wording<keyof RolloutEvents> = {
  kept: ({ unit, reason }) => `kept the new revision of ${unit}: ${reason}`,
  "went-back": ({ unit, reason }) => `rolled back ${unit} to its previous revision: ${reason}`,
  "rollout-started": (event) => `${nameRollout(event)} started`,
  "rollout-completed": (event) => `${nameRollout(event)} completed`,
  "rollout-failed": (event) => `${nameRollout(event)} failed: ${event.reason}`,
  "rollout-reverting": (event) => `reverting the ${nameRollout(event)}: ${event.reason}`,
};

const nameRollout = ({ unit, isRestart }: EventFields["rollout-started"]): string =>
  `${isRestart ? "rolling restart" : "rollout"} of ${unit}`;

const commands = {
  "rollout-begin": request(beginRollout),
  "rollout-advance": request(advanceRollout),
  "restore-points": request(recordRestorePoints),
  "unfinished-rollback": request(recordUnfinishedRollback),
  "end-trial": decision(endVerification, {
    format: ({ migratedBy, reloads }) => (migratedBy ?? reloads) !== undefined && 19,
  }),
};

declare module "../../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

export const hooks: StateHooks = {
  initial: () => ({
    rollouts: new Map(),
    heldBack: new Map(),
    formerRevisions: new Map(),
    formerContents: new Map(),
    formerCharacters: 0,
    restorePoints: new Map(),
  }),
  commands,
  wording,
  submitting: submitRevisions,
  pinDeleted: replaceSnapshot,
  requested: (ctx, record, desired, isChange) => ({
    ...afterRequest(record, desired),
    ...(isChange && sameRevision(ctx, record, desired)),
  }),
  destroyed: ({ state }, unit) => {
    forgetRevisions(state, unit);
    forgetInRestorePoints(state, unit);

    // A rollout in progress continues with its other units.
    const rollout = state.rollouts.get(unit);
    if (rollout && !isUnderWay(rollout)) state.rollouts.delete(unit);
  },
  restored: () => ({ rollouts: new Map(), heldBack: new Map() }),
};
