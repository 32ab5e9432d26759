import type { EventFields, OfUnit, WithReason, Wording } from "../../../core/cluster/event-kinds.ts";

declare module "../../../core/cluster/event-kinds.ts" {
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

export const rolloutWording: Wording<keyof RolloutEvents> = {
  kept: ({ unit, reason }) => `kept the new revision of ${unit}: ${reason}`,
  "went-back": ({ unit, reason }) => `rolled back ${unit} to its previous revision: ${reason}`,
  "rollout-started": (event) => `${nameRollout(event)} started`,
  "rollout-completed": (event) => `${nameRollout(event)} completed`,
  "rollout-failed": (event) => `${nameRollout(event)} failed: ${event.reason}`,
  "rollout-reverting": (event) => `reverting the ${nameRollout(event)}: ${event.reason}`,
};

const nameRollout = ({ unit, isRestart }: EventFields["rollout-started"]): string =>
  `${isRestart ? "rolling restart" : "rollout"} of ${unit}`;
