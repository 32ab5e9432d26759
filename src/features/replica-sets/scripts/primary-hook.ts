import { z } from "zod";
import { killedAfter } from "../../../core/machine/script.ts";
import { runAsRoot } from "../../../core/machine/ssh/exec.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { FlotillaError } from "../../../util/error.ts";
import { faultsIn } from "../../../util/faults.ts";
import type { FollowMethod } from "../state/succession.ts";

// The contract of PrimaryHook=: docs/reference/primary-hook.md.

const counter = z
  .int()
  .min(0)
  .max(2 ** 52);
const id = z.string().regex(/^[0-9a-f]{8,32}$/);
const message = z.string().max(500);
const reportSchema = z.object({
  role: z.enum(["empty", "foreign", "rebuilding", "starting", "detached", "sealed", "standby", "primary"]),
  disk: id,
  promised: counter,
  data: z.string().max(64).default(""),
  epoch: counter.default(0),
  position: counter.default(0),
  timeline: z.string().max(100).optional(),
  isIdle: z.boolean().default(false),
  isClosed: z.boolean().optional(),
  blockedBy: z.enum(["standbys", "load", "server"]).optional(),
  required: z.array(id).max(8).default([]),
  standbys: z
    .array(z.object({ disk: id, position: counter, replayed: counter.optional(), isStreaming: z.boolean() }))
    .max(8)
    .default([]),
  slots: z.array(z.string().max(100)).optional(),
  problem: message.optional(),
  risks: z.array(message).optional(),
  warnings: z.array(message).optional(),
});

/** The state of an instance, as its hook prints it after every verb. */
export type HookReport = Readonly<z.infer<typeof reportSchema>>;

export type HookVerb =
  | { readonly verb: "status" | "seal" | "flush" }
  | { readonly verb: "init"; readonly from: "create" | "adopt" | "staged" }
  | { readonly verb: "promote" | "require"; readonly disks: readonly string[] }
  | { readonly verb: "follow"; readonly host: string; readonly method: FollowMethod };

export type HookCall = HookVerb & {
  readonly command: string;
  readonly unit: string;
  readonly epoch: number;
  readonly disk: string;
  readonly data: string;
  readonly secret: string;
};

/** Timeouts in seconds. A promotion and a checkpoint write data; the other verbs only give orders. */
const limitOf = ({ verb }: HookVerb): number => (verb === "promote" || verb === "flush" ? 60 : 10);

function argumentsOf(call: HookVerb): readonly string[] {
  if (call.verb === "init") return [call.from];
  if (call.verb === "follow") return [call.host, call.method];
  return "disks" in call ? call.disks : [];
}

/** Rejects with "hook-failed", "timeout" or the connection's end. `timeout` also ends a hook whose connection is lost. */
export async function callHook(connection: Connection, call: HookCall): Promise<HookReport> {
  const { command, unit, verb, epoch, disk, data, secret } = call;
  const limitS = limitOf(call);
  // Hardened logins have a strict umask, with which the service could not read the files that its hook writes.
  const script = `umask 022; ${command} "$@"`;
  const argv = [
    ...[
      "env",
      `FLOTILLA_UNIT=${unit}`,
      `FLOTILLA_EPOCH=${epoch}`,
      `FLOTILLA_DISK=${disk}`,
      `FLOTILLA_DATA=${data}`,
    ],
    ...[...killedAfter(limitS), "sh", "-c", script, "flotilla-hook"],
    ...[verb, ...argumentsOf(call)],
  ];
  const stdin = ["init", "follow", "promote", "require"].includes(verb) ? `${secret}\n` : undefined;
  const limits = { limitMs: 1000 * (limitS + 1), outputBytesMax: 16_384 };
  const { exitCode, stdout, stderr } = await runAsRoot(connection, argv, { stdin, ...limits });
  if (exitCode === 0) return parseReport(stdout, verb);
  const isKilled = exitCode === undefined || exitCode === 137;
  // A hook that traces its commands prints the secret.
  const said = secret ? stderr.replaceAll(secret, "***") : stderr;
  const reason = isKilled ? `timed out after ${limitS} s` : said.trim().split("\n").at(-1);
  throw new FlotillaError("hook-failed", `the hook's ${verb} failed: ${reason || `exit status ${exitCode}`}`);
}

/** @throws FlotillaError `hook-failed` */
export function parseReport(output: string, verb: string): HookReport {
  const invalid = (why: string) =>
    new FlotillaError("hook-failed", `the hook's ${verb} printed an invalid report: ${why}`);
  let json: unknown;
  try {
    json = JSON.parse(output);
  } catch {
    throw invalid("expected one JSON object");
  }
  const parsed = reportSchema.safeParse(json);
  if (parsed.success) return parsed.data;
  throw invalid(faultsIn(parsed.error).join("; "));
}
