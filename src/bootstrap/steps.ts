// The steps of bootstrap, in their order. A feature's step is in its role `setup`.

import { defaultStorage, pullPolicy } from "../features/containers/setup.ts";
import { guestAgent } from "../features/datasets/setup/guest-agent.ts";
import { lossLimit } from "../features/datasets/setup/loss-limit.ts";
import { pool } from "../features/datasets/setup/pool.ts";
import { poolInterval, transferRate } from "../features/datasets/setup/settings.ts";
import { earlyoom } from "../features/memory/setup/earlyoom.ts";
import { memoryReserve } from "../features/memory/setup/reserve.ts";
import { syncVolumes } from "../features/sync-volumes/setup/step.ts";
import { enrolment, fencingDevices } from "./enrolment.ts";
import { retirement } from "./former-members.ts";
import { lease } from "./lease.ts";
import { containerPackets } from "./mesh/checks.ts";
import { meshStep as mesh } from "./mesh/mesh.ts";
import { endOfReunion } from "./move.ts";
import { connections } from "./network.ts";
import { packages } from "./packages.ts";
import { publicAddresses } from "./public-addresses.ts";
import type { ClusterPass, Step } from "./step.ts";
import { unlisted } from "./unlisted.ts";

/** These give the machines their addresses. A machine that they refuse gets nothing else. */
export const networkSteps: readonly Step[] = [mesh];

/** After these it is known whether each member gets a Node, which a package may bring. */
export const softwareSteps: readonly Step[] = [connections, packages, containerPackets];

/** These run before Flotilla is installed. */
export const machineSteps: readonly Step[] = [pool, syncVolumes, guestAgent, earlyoom];

/** These need the running members. */
export const clusterSteps: readonly Step<ClusterPass>[] = [
  endOfReunion,
  lossLimit,
  lease,
  enrolment,
  publicAddresses,
  fencingDevices,
  pullPolicy,
  defaultStorage,
  poolInterval,
  memoryReserve,
  transferRate,
  unlisted,
  retirement,
];

/** The steps that have a suggestion, in the order of cluster.toml. */
export const suggestingSteps: readonly Pick<Step, "suggest">[] = [
  mesh,
  packages,
  pool,
  syncVolumes,
  lossLimit,
  lease,
  memoryReserve,
  earlyoom,
  pullPolicy,
];

/** On the terminal, `init` explains the network first. */
export const explainingSteps = [...new Set([mesh, lease, ...suggestingSteps])];
