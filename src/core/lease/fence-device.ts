// A fencing device powers a machine off from outside, for example through IPMI or a cloud's API. This file defines its
// settings, and how its agent program is called. ../leader/fencing.ts decides when to use it.

import { z } from "zod";

/** Names and values are lines on the stdin of a fence agent. Flotilla itself sets the action. */
const name = z
  .string()
  .regex(/^[A-Za-z0-9_-]{1,64}$/, "is not a valid name: use letters, digits, '_' and '-'")
  .refine((text) => text !== "action" && text !== "option", "is set by Flotilla");

const value = z
  .string()
  .max(4096)
  .refine((text) => !/\p{Cc}/u.test(text), "must not contain control characters, such as a line break");

const values = z.record(name, value).default({});

/** How a machine is switched off from outside. `off` counts only when `status` confirms it. */
export const fenceDeviceSchema = z.strictObject({
  run: z.discriminatedUnion("kind", [
    /** A ClusterLabs fence agent in the PATH of every member: Debian's fence-agents, for one. */
    z.strictObject({
      kind: z.literal("agent"),
      name: z
        .string()
        .regex(/^fence_[a-z0-9_]+$/i, "must be the name of a fence agent, which begins with fence_"),
    }),
    /** A line for /bin/sh, which gets the action as `$1` and answers as an agent does. */
    z.strictObject({ kind: z.literal("command"), line: value.min(1) }),
  ]),
  settings: values,
  /** Settings that are never shown. */
  secrets: values,
  /** How long a suspect machine may still come back before it is switched off, in milliseconds. */
  delayMs: z.int().min(0).max(600_000).default(0),
});

export type FenceDevice = z.infer<typeof fenceDeviceSchema>;
export type FenceAction = "off" | "on" | "status";

/** The command to run. The settings go to its stdin, because `ps` shows arguments. */
export function fenceCommand({ run }: FenceDevice, action: FenceAction): readonly string[] {
  return run.kind === "agent" ? [run.name] : ["/bin/sh", "-c", run.line, "fence", action];
}

/** The ClusterLabs protocol: one `key=value` a line. */
export function fenceInput({ settings, secrets }: FenceDevice, action: FenceAction): string {
  const lines = Object.entries({ action, ...settings, ...secrets });
  return lines.map(([key, text]) => `${key}=${text}\n`).join("");
}

/** The device in messages and events, without its secrets. */
export function describeDevice({ run, settings }: FenceDevice): string {
  const shown = Object.entries(settings).map(([key, text]) => `${key}=${text}`);
  return [run.kind === "agent" ? run.name : `command ${JSON.stringify(run.line)}`, ...shown].join(" ");
}

/** What an agent printed, without the secrets: some agents repeat their input. */
export function withoutSecrets({ secrets }: FenceDevice, text: string): string {
  const longestFirst = Object.values(secrets).sort((a, b) => b.length - a.length);
  return longestFirst.reduce(
    (blotted, secret) => (secret ? blotted.replaceAll(secret, "***") : blotted),
    text,
  );
}

/**
 * What the exit status of `status` means. Usage errors of shells and agents end with 2 as well, so 2 is a proof only
 * after an `off` that ended with 0.
 */
export function powerOf(exitCode: number): "on" | "off" | "unknown" {
  return exitCode === 0 ? "on" : exitCode === 2 ? "off" : "unknown";
}
