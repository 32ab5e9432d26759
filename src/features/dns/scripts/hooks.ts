import type { BindOperation } from "../../../core/machine/link.ts";
import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import { tellNames } from "./configure-resolver.ts";
import { askResolver, keepToLinks, resolverUnit } from "./resolver.ts";

const operations = (bind: BindOperation) => ({
  askResolver: bind(askResolver),
  keepToLinks: bind(keepToLinks),
});

declare module "../../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  onReady: ({ context, machineId, link }) => tellNames(context, machineId, link),
  hostUnits: new Map([
    [
      resolverUnit,
      // systemd-resolved may be new there, or have got other name servers.
      (context, link, { active }) => {
        if (active === "active") tellNames(context, link.inventory.machineId, link, true);
      },
    ],
  ]),
};
