// Synchronous volumes need DRBD on the machines. This file decides for `flotillactl init` whether the machines can have
// them, and explains what is missing.

import { type Application, extend } from "../../../bootstrap/init/application.ts";
import type { Description } from "../../../bootstrap/init/description.ts";
import type { Draft, DraftMachine } from "../../../bootstrap/init/draft.ts";
import type { Suggestion } from "../../../bootstrap/step.ts";
import type { MachineProblem } from "../../../bootstrap/verdict.ts";
import { formatSize } from "../../../core/unit/values.ts";
import { DEFAULT_VOLUME_BYTES } from "../../datasets/options/data.ts";

const syncPackages = ["drbd-utils", "xfsprogs", "wireguard-tools"];

/** One volume, and room for the packages. */
const FREE_BYTES_MIN = DEFAULT_VOLUME_BYTES + 2 ** 30;

function moduleRemedy({ system, kernel, kernelBuild }: Description): string {
  if (!system.startsWith("ubuntu ")) return "install another kernel";

  const flavor = kernel.split("-").slice(2).join("-");
  const backportedTo = /~(\d\d\.\d\d)/.exec(kernelBuild)?.[1];
  const generic = backportedTo ? `linux-generic-hwe-${backportedTo}` : "linux-image-extra-virtual";
  return `install ${flavor === "generic" ? generic : `linux-modules-extra-${flavor}`}, and reboot`;
}

function obstacleOn(machine: Description): string | undefined {
  const { absentModules, drbdVersion, storage } = machine;
  const absent = absentModules.filter((name) => name !== "wireguard");
  if (absent.length > 0) {
    return `is missing the kernel module${absent.length > 1 ? "s" : ""} ${absent.join(", ")} (${moduleRemedy(machine)})`;
  }

  if (drbdVersion?.startsWith("8.4.") === false) return `has DRBD ${drbdVersion} instead of 8.4`;
  if (storage.fileSystem === undefined) return "does not report the free space of /var/lib";
  if (storage.freeBytes >= FREE_BYTES_MIN) return undefined;

  return `has ${formatSize(storage.freeBytes)} free in /var/lib, and needs ${formatSize(FREE_BYTES_MIN)}`;
}

export const syncObstacles = (machines: readonly DraftMachine[]): string[] => [
  ...(machines.length < 2 ? ["a second copy needs a second machine"] : []),
  ...machines.flatMap((machine) => {
    const obstacle = obstacleOn(machine);
    return obstacle === undefined ? [] : `${machine.name} ${obstacle}`;
  }),
];

const noWireGuard: MachineProblem = {
  message: "the kernel has no WireGuard, which encrypts the traffic of synchronous volumes",
  hint: "install another kernel, or set private_network = true in cluster.toml if only these machines can use their network",
};

export const syncWarningsOn = ({ absentModules }: Description): MachineProblem[] =>
  absentModules.includes("wireguard") ? [noWireGuard] : [];

export const withSync = (application: Application): Application =>
  extend(application, [], { "apt-get": syncPackages, dnf: syncPackages });

const tradeOff = "a failover loses no synced write, but each commit waits for a second machine";

export function explainSync(isChosen: boolean, [obstacle]: readonly string[]): string {
  if (isChosen) return `The data will be on synchronous volumes: ${tradeOff}`;

  return obstacle === undefined
    ? `These machines could use init --storage sync: ${tradeOff}`
    : `With init --storage sync, ${tradeOff}; it is not possible here, because ${obstacle}`;
}

const settings = [
  "",
  "# New Compose projects get synchronous volumes. In a unit file, write DataStandby=sync. See docs/guides/sync-volumes.md.",
  'storage = "sync"',
];

export const suggestSync = ({ isSync, machines }: Draft): Suggestion => ({
  settings: isSync ? settings : [],
  notes: [explainSync(isSync, syncObstacles(machines.filter(({ isWitness }) => !isWitness)))],
});
