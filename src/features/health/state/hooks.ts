import type { StateHooks } from "../../../core/cluster/hooks.ts";
import { healthWording } from "./events.ts";
import { healthCommands } from "./health.ts";

declare module "../../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof healthCommands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ ailments: new Map() }),
  commands: healthCommands,
  wording: healthWording,
  released: ({ state }, { unit }) => {
    state.ailments.delete(unit);
  },
  noLongerGlobal: ({ state }, units) => {
    for (const unit of units) state.ailments.delete(unit);
  },
  maintenanceEnded: ({ state, changes }) => {
    // Moves of unhealthy units have waited.
    for (const unit of state.ailments.keys()) changes.units.add(unit);
  },
};
