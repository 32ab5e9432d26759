import type { StateHooks } from "../../../core/cluster/hooks.ts";
import { replicaSetWording } from "./events.ts";
import { replicaSetCommands, replicaSetsOfOldCluster } from "./replica-sets.ts";

declare module "../../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof replicaSetCommands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ replicaSets: new Map() }),
  commands: replicaSetCommands,
  wording: replicaSetWording,
  restored: (old) => ({ replicaSets: replicaSetsOfOldCluster(old) }),
};
