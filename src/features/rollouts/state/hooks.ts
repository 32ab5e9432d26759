import type { StateHooks } from "../../../core/cluster/hooks.ts";
import { rolloutWording } from "./events.ts";
import { forgetRevisions, sameRevision } from "./revisions.ts";
import { rolloutCommands } from "./rollout-commands.ts";
import { isUnderWay } from "./rollouts.ts";
import { askedFor, submitRevisions, verificationCommands } from "./trial.ts";

const commands = { ...rolloutCommands, ...verificationCommands };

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
  }),
  commands,
  wording: rolloutWording,
  submitting: submitRevisions,
  requested: (ctx, record, desired, isChange) => ({
    ...askedFor(record, desired),
    ...(isChange && sameRevision(ctx, record, desired)),
  }),
  destroyed: ({ state }, unit) => {
    forgetRevisions(state, unit);
    // A rollout that is under way continues with its other units.
    const rollout = state.rollouts.get(unit);
    if (rollout && !isUnderWay(rollout)) state.rollouts.delete(unit);
  },
  restored: () => ({ rollouts: new Map(), heldBack: new Map() }),
};
