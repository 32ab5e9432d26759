import type { StateHooks } from "../../../core/cluster/hooks.ts";
import { rebootWording } from "./events.ts";
import { rebootCommands } from "./reboots.ts";

declare module "../../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof rebootCommands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ rebootTurn: null, rebootRound: null }),
  commands: rebootCommands,
  wording: rebootWording,
  drains: ({ rebootTurn: turn }, machine) => turn?.machine === machine.id && turn.bootId === machine.bootId,
  restored: () => ({ rebootTurn: null, rebootRound: null }),
};
