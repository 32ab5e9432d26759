/** What a feature adds to the work of a leader. */
export type ControllerHooks = Record<never, never>;
