import type { DecisionHooks } from "../../core/schedule/hooks.ts";

export const hooks: DecisionHooks = {
  impliesExclusive: ({ flotilla }) => flotilla.addresses.length > 0,
};
