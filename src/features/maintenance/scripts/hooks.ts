import type { BindOperation } from "../../../core/machine/link.ts";
import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import { askForReboot, reboot } from "./reboot.ts";

const operations = (bind: BindOperation) => ({ askForReboot: bind(askForReboot), reboot: bind(reboot) });

declare module "../../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = { operations };
