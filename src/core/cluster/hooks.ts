/** How a feature extends the replicated state. */
export type StateHooks = Record<never, never>;
