/** How a feature extends the unit file. */
export type OptionHooks = Record<never, never>;
