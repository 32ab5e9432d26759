import { z } from "zod";
import { parseSize } from "../core/unit/values.ts";

const MIB = 2 ** 20;
/** The metadata of a smaller btrfs leave almost no room for data. */
export const POOL_BYTES_MIN = 512 * MIB;

export type PoolSettings =
  | { readonly kind: "file"; readonly bytes: number }
  | { readonly kind: "device"; readonly path: string };

const sizeFault = 'must be a size of at least 512M, such as "20G"';

/** The key `pool` of cluster.toml. */
export const poolSettings = z
  .strictObject({
    size: z
      .string(sizeFault)
      .transform((text) => Math.floor((parseSize(text) ?? 0) / MIB) * MIB)
      .refine((bytes) => bytes >= POOL_BYTES_MIN, sizeFault)
      .optional(),
    device: z
      .string()
      .regex(/^\/dev\/[!-~]+$/, 'must be the path of a block device, such as "/dev/sdb"')
      .optional(),
  })
  .refine(({ size, device }) => (size === undefined) !== (device === undefined), {
    error: "must set exactly one of size and device",
  })
  .transform(
    ({ size, device = "" }): PoolSettings =>
      size === undefined ? { kind: "device", path: device } : { kind: "file", bytes: size },
  );
