import { clockMutants } from "./clocks.ts";
import { delayMutants } from "./delays.ts";
import { leaseMutants } from "./lease.ts";
import { memberMutants } from "./members.ts";
import { misjudgedMutants } from "./misjudged.ts";
import type { Mutant } from "./mutant.ts";
import { repairMutants } from "./repairs.ts";
import { replicaSetMutants } from "./replica-sets.ts";
import { requestMutants } from "./requests.ts";
import { returnMutants } from "./returns.ts";
import { rolloutMutants } from "./rollouts.ts";
import { stateMutants } from "./state.ts";
import { storageMutants } from "./storage.ts";
import { syncVolumeMutants } from "./sync-volumes.ts";

/** Every bug that can be planted, by name. */
export const mutants: Readonly<Record<string, Mutant>> = {
  ...leaseMutants,
  ...delayMutants,
  ...stateMutants,
  ...storageMutants,
  ...requestMutants,
  ...returnMutants,
  ...clockMutants,
  ...misjudgedMutants,
  ...replicaSetMutants,
  ...memberMutants,
  ...rolloutMutants,
  ...repairMutants,
  ...syncVolumeMutants,
};
