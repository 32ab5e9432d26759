/** How a feature takes part in placement. */
export type DecisionHooks = Record<never, never>;
