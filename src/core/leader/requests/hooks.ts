/** How a feature checks and completes users' requests. */
export type RequestHooks = Record<never, never>;
