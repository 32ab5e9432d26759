/** What a feature installs and runs on machines. */
export type ScriptHooks = Record<never, never>;
