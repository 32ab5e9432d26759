// A pool is a btrfs file system for the data of services, which makes their snapshots cheap. This file decides for
// `flotillactl init` whether the machines can have one, and of which size.

import type { Storage } from "../../../bootstrap/init/description.ts";
import type { Suggestion } from "../../../bootstrap/step.ts";
import { formatSize } from "../../../core/unit/values.ts";
import { GIB, MIB } from "../../../util/sizes.ts";

const SIZE_GIB_MIN = 2;

/** A pool can grow but not shrink, so it does not begin with half of a very large disk. */
const SIZE_GIB_MAX = 100;

/** For packages, images and logs. */
const RESERVE_BYTES = 5 * GIB;

/** Twice what bootstrap requires, because it installs packages first. */
const RESERVE_FRACTION = 0.1;

/** The file systems that can preallocate the pool's file. */
const preallocating = ["ext4", "xfs", "btrfs", "f2fs", "overlay"];

/** The value of `size` in cluster.toml, or why there is none. */
export type PoolChoice =
  { readonly size: string; readonly reason: null } | { readonly size: null; readonly reason: string };

/** An existing pool counts as free space, so that the same machines get the same roles again. */
const spaceOn = ({ freeBytes, poolBytes }: Storage): number => freeBytes + poolBytes;

const largestPoolOn = (storage: Storage): number =>
  Math.max(
    storage.poolBytes,
    spaceOn(storage) - Math.max(RESERVE_BYTES, storage.sizeBytes * RESERVE_FRACTION),
  );

const sizeGibOn = (storage: Storage): number =>
  Math.floor(Math.min(spaceOn(storage) / 2, largestPoolOn(storage)) / GIB);

function obstacleOn(storage: Storage): string | undefined {
  const { hasPool, lacks, fileSystem, freeBytes } = storage;
  if (hasPool) return storage.poolBytes > 0 ? undefined : "already has one on a device";
  if (lacks.length > 0) return `lacks ${lacks.join(" and ")}`;
  if (fileSystem === undefined) return "does not report the free space of /var/lib";
  if (!preallocating.includes(fileSystem)) return `cannot preallocate a file in /var/lib (${fileSystem})`;
  if (sizeGibOn(storage) < SIZE_GIB_MIN) return `has only ${formatSize(freeBytes)} free in /var/lib`;

  return undefined;
}

/** The only machine of three or more that is too small for a pool, if all others can have one and are much larger. */
export function chooseWitness<One extends { readonly storage: Storage }>(
  machines: readonly One[],
): One | undefined {
  const [smallest, ...others] = machines.toSorted((a, b) => sizeGibOn(a.storage) - sizeGibOn(b.storage));
  if (!smallest || others.length < 2) return undefined;

  const { storage } = smallest;
  if (storage.hasPool || storage.fileSystem === undefined || sizeGibOn(storage) >= SIZE_GIB_MIN) {
    return undefined;
  }

  const isLarge = (other: One): boolean =>
    obstacleOn(other.storage) === undefined && spaceOn(other.storage) >= 2 * storage.freeBytes;

  return others.every(isLarge) ? smallest : undefined;
}

/** All machines that run units get the same pool or none, because each may have to hold the data of any service. */
export function choosePool(machines: readonly { name: string; storage: Storage }[]): PoolChoice {
  if (machines.every(({ storage }) => storage.fileSystem === "btrfs")) {
    return { size: null, reason: "/var/lib is on btrfs already" };
  }

  for (const { name, storage } of machines) {
    const obstacle = obstacleOn(storage);
    if (obstacle !== undefined) return { size: null, reason: `${name} ${obstacle}` };
  }

  // The pools of an earlier cluster hold its data, and cannot shrink.
  const kept = Math.max(...machines.map(({ storage }) => storage.poolBytes));
  if (kept > 0) {
    const size = kept % GIB === 0 ? `${kept / GIB}G` : `${Math.ceil(kept / MIB)}M`;
    const small = machines.find(({ storage }) => largestPoolOn(storage) < kept);
    return small
      ? { size: null, reason: `${small.name} has no room for the ${size} that another machine has` }
      : { size, reason: null };
  }

  const sizes = machines.map(({ storage }) => sizeGibOn(storage));
  return { size: `${Math.min(SIZE_GIB_MAX, ...sizes)}G`, reason: null };
}

export const suggestPool = (pool: PoolChoice): Suggestion => ({
  settings: [...poolSettings(pool), ...copySettings],
  notes: explainPool(pool),
});

const poolSettings = (pool: PoolChoice): string[] => [
  "# For a failover that loses no write (DataStandby=sync, or x-flotilla: { standby: sync } in a Compose file), add:",
  '# "drbd-utils", "xfsprogs", "wireguard-tools"',
  "",
  "# A btrfs pool on every machine gives new services atomic snapshots, and a failover that copies no data.",
  "# Databases commit more slowly in it. It can grow later, but not shrink. See docs/guides/local-disks.md.",
  ...(pool.size === null
    ? [`# It is not set, because ${pool.reason}.`, '# pool = { size = "20G" }']
    : [`pool = { size = "${pool.size}" }`]),
];

const copySettings = [
  "",
  "# Data in a pool are copied to a second machine this often, while they change. A failover loses the writes since the last copy.",
  'pool_interval = "10s"',
  "",
  "# A service with such copies therefore waits for an unreachable machine beyond its lease, about 40 s in all, also after a real failure.",
  "# With a shorter delay, a brief network failure also loses writes. Other units have no delay, but this key sets the default for all",
  '# except running services with copies. "infinity" covers these too, and leaves every failover to you.',
  '# lease.failover_delay = "22s"',
];

const explainPool = ({ size, reason }: PoolChoice): string[] =>
  size === null
    ? [
        `Bootstrap will create no pool, because ${reason}`,
        "Data outside btrfs are copied with restic, which is slow for large databases; see docs/guides/local-disks.md",
      ]
    : [
        `Bootstrap will reserve ${size} on each machine for the pool, which holds the services' data`,
        "It makes snapshots and failovers fast, and database commits slower; see docs/guides/local-disks.md",
      ];
