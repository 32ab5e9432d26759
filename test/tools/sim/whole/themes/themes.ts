import { careless } from "../scripts/careless.ts";
import { clockScripts } from "../scripts/clocks.ts";
import { copiedMachine } from "../scripts/copied-machine.ts";
import { delayScripts } from "../scripts/delays.ts";
import { endlessScripts } from "../scripts/endless.ts";
import { fencingScripts } from "../scripts/fencing.ts";
import { misjudgedScripts } from "../scripts/misjudged.ts";
import { newLeaderScripts } from "../scripts/new-leader.ts";
import { recoveryScripts } from "../scripts/recovery.ts";
import { repair } from "../scripts/repair.ts";
import { replicaSetScripts } from "../scripts/replica-sets.ts";
import { requestScripts } from "../scripts/requests.ts";
import { returnScripts } from "../scripts/returns.ts";
import { rolledBackScripts } from "../scripts/rolled-back.ts";
import { rollouts } from "../scripts/rollouts.ts";
import { slownessScripts } from "../scripts/slowness.ts";
import { syncOperationScripts } from "../scripts/sync-operations.ts";
import { syncVolumeScripts } from "../scripts/sync-volumes.ts";
import { toleranceScripts } from "../scripts/tolerance.ts";
import type { Theme } from "../theme.ts";
import { adoption } from "./adoption.ts";
import { clocks } from "./clocks.ts";
import { contents } from "./contents.ts";
import { data } from "./data.ts";
import { delays, endless, endlessAdoption, heldAdoption } from "./delays.ts";
import { everything } from "./everything.ts";
import { fences } from "./fences.ts";
import { follow, handovers } from "./follow.ts";
import { leases } from "./leases.ts";
import { moves } from "./moves.ts";
import { reboots } from "./reboots.ts";
import { earlyFiles, replicaSet } from "./replica-sets.ts";
import { sharing } from "./sharing.ts";
import { syncVolume } from "./sync-volumes.ts";
import { volumes } from "./volumes.ts";

/** The whole, and worlds that are narrower. */
export const themes = {
  whole: everything,
  leases,
  fences,
  contents,
  volumes,
  adoption,
  sharing,
  data,
  follow,
  handovers,
  clocks,
  moves,
  reboots,
  delays,
  "held-adoption": heldAdoption,
  endless,
  "endless-adoption": endlessAdoption,
  replicas: replicaSet("lease"),
  "fast-replicas": replicaSet("standbys"),
  "early-files": earlyFiles,
  sync: syncVolume,
  careless,
  rollouts,
  repair,
  "copied-machine": copiedMachine,
  ...clockScripts,
  ...delayScripts,
  ...endlessScripts,
  ...misjudgedScripts,
  ...fencingScripts,
  ...recoveryScripts,
  ...requestScripts,
  ...returnScripts,
  ...rolledBackScripts,
  ...replicaSetScripts,
  ...newLeaderScripts,
  ...slownessScripts,
  ...toleranceScripts,
  ...syncVolumeScripts,
  ...syncOperationScripts,
} satisfies Record<string, Theme>;

export type ThemeName = keyof typeof themes;
