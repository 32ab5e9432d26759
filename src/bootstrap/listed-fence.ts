import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
import type { FenceView } from "../api/contract/machine.ts";
import { type FenceDevice, fenceDeviceSchema } from "../core/lease/fence-device.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import { readSettings } from "../util/text-file.ts";
import { resolvePath } from "./resolve-path.ts";

const written = z.strictObject({
  agent: z.string().optional(),
  command: z.string().optional(),
  set: z.record(z.string(), z.string()).default({}),
  secret: z.record(z.string(), z.string().regex(/^@./, 'must name a file: "@FILE"')).default({}),
  delay_ms: z.int().default(0),
});

/** A fencing device of cluster.toml. Its `secrets` are names of files, as `@FILE`. */
export const listedFence = written
  .refine(({ agent, command }) => (agent === undefined) !== (command === undefined), {
    error: "must set exactly one of agent and command",
  })
  .transform(
    ({ agent, command = "", set, secret, delay_ms }): z.input<typeof fenceDeviceSchema> => ({
      run: agent === undefined ? { kind: "command", line: command } : { kind: "agent", name: agent },
      settings: set,
      secrets: secret,
      delayMs: delay_ms,
    }),
  )
  .pipe(fenceDeviceSchema);

/** Reads the secrets of a device from their files. Paths are relative to `directory`. Throws "file-unreadable", "file-not-text". */
export function readDevice(listed: FenceDevice, directory: string): FenceDevice {
  const read = ([key, file]: readonly [string, string]) => {
    const path = resolvePath(directory, file.slice(1));
    try {
      return [key, readSettings(path).replace(/\r?\n$/, "")];
    } catch (cause) {
      if (cause instanceof FlotillaError) throw cause;
      throw new FlotillaError("file-unreadable", `cannot read the secret file: ${describeError(cause)}`, {
        at: path,
      });
    }
  };
  return { ...listed, secrets: Object.fromEntries(Object.entries(listed.secrets).map(read)) };
}

/** Whether the cluster has another device for the machine. Secrets are not compared, because the cluster does not show them. */
export function isOtherFence(listed: FenceDevice, known: FenceView | null | undefined): boolean {
  const keyOf = ({ run, settings, secrets, delayMs }: FenceView) => [
    run,
    settings,
    new Set(secrets),
    delayMs,
  ];
  const shown = { ...listed, secrets: Object.keys(listed.secrets) };
  return !known || !isDeepStrictEqual(keyOf(shown), keyOf(known));
}
