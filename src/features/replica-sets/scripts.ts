// The cluster knows no database itself. It controls each instance of a replica set through a script, the hook, which it
// calls with verbs such as `status`, `seal` and `promote`. This file makes those calls, and generates the units that
// run beside the primary. docs/reference/primary-hook.md is the hook's contract.

import { z } from "zod";
import type { UnitRecord } from "../../core/cluster/state.ts";
import { filesDirectory } from "../../core/lease/paths.ts";
import type { BindOperation } from "../../core/machine/link.ts";
import { killedAfter, runScript } from "../../core/machine/script.ts";
import { runAsRoot } from "../../core/machine/ssh/exec.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../core/reconcile/hooks.ts";
import { withSuppliedFiles } from "../../core/reconcile/supplied-files.ts";
import type { View } from "../../core/schedule/view.ts";
import { parseUnitWith, type Unit } from "../../core/unit/unit.ts";
import { formatFailoverDelay } from "../../core/unit/values.ts";
import { FlotillaError } from "../../util/error.ts";
import { faultsIn } from "../../util/faults.ts";
import { scriptVersion, shellScript } from "../../util/shell-script.ts";
import { formatAddressHook } from "../addresses/options.ts";
import { addressUnitsFor } from "../addresses/scripts.ts";
import { type DataOptions, derivedNames } from "../datasets/options/data.ts";
import { primaryUnitOf, singleServiceOf } from "../datasets/options/replica-set.ts";
import { explainBackup } from "../datasets/scripts/backup-errors.ts";
import {
  assignments,
  backupText,
  environment,
  timerText,
  toRepository,
} from "../datasets/scripts/derived-units.ts";
import { programScripts, programText } from "../datasets/scripts/program.ts";
import { withEmbeddedPrograms } from "../datasets/scripts/supplied-programs.ts";
import { builtInHook } from "./options.ts";
import type { FollowMethod } from "./state/succession.ts";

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

/** Timeouts in seconds. A promotion and a checkpoint write data; the other verbs only send commands. */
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
  const redacted = secret ? stderr.replaceAll(secret, "***") : stderr;
  const reason = isKilled ? `timed out after ${limitS} s` : redacted.trim().split("\n").at(-1);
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

/** The units that run beside the primary of an instance's replica set: the primary unit first, then its addresses and backups. */
export function primaryUnitsFor({ flotilla, attachments }: Unit): Unit[] {
  if (!flotilla.primary) return [];

  const { template, addresses, data } = flotilla.primary;
  const backups = backupUnitsOfPrimary(template, data, attachments);
  const { addressHook } = flotilla;
  const hook = attachments.filter(({ name }) => name === addressHook?.file);

  const lines = [
    `# Derived by Flotilla from PrimaryHook= of ${template}: change its instances.`,
    "[Unit]",
    `Description=Primary of ${template}`,
    ...(backups.length > 0 ? [`Requires=${derivedNames(singleServiceOf(template)).timer}`] : []),
    "\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true",
    "\n[X-Flotilla]\nExclusive=yes",
    ...(flotilla.failoverDelayS === undefined
      ? []
      : [`FailoverDelay=${formatFailoverDelay(flotilla.failoverDelayS * 1000)}`]),
    ...addresses.map(({ ip, prefixLength, card = "" }) => `Address=${ip}/${prefixLength} ${card}`.trimEnd()),
    ...(addressHook && hook.length > 0 ? [`AddressHook=${formatAddressHook(addressHook)}`] : []),
  ];

  const primary = parseUnitWith(primaryUnitOf(template), `${lines.join("\n")}\n`, hook);
  return [primary, ...addressUnitsFor(primary), ...backups];
}

const replicated = (data: DataOptions): DataOptions =>
  data.kind === "postgresql" ? { ...data, kind: "postgresql-replicated" } : data;

/** `snapshot` is absent if the repository is empty. */
interface Staging {
  readonly isDone: boolean;
  readonly snapshot?: string;
}

/** Begins or awaits the first restore of a replica set, beside the directory of an instance. Rejects with "backup-...". */
async function stageLatest(
  connection: Connection,
  { name, flotilla: { primary } }: Unit,
  generation: number,
): Promise<Staging> {
  if (!primary) throw new Error(`${name} is not an instance of a replica set`);

  const { template, data } = primary;
  const { variables } = toRepository(singleServiceOf(template), replicated(data), [], "backup");
  const settings = assignments({
    ...variables,
    RESTIC_REPOSITORY: data.repository,
    RESTIC_CACHE_DIR: `/var/cache/${variables["BACKUP_TAG"]}-backup`,
    BACKUP_DIRECTORY: data.directory,
    RESTORE_AFTER: data.hooks.restore,
  });

  const { exitCode, stdout, stderr } = await runScript(connection, {
    shell: "bash",
    text: shellScript("features/replica-sets/scripts/seed.sh"),
    args: [
      name,
      String(generation),
      `${filesDirectory}/${name}/${data.secret}`,
      programText("store"),
      ...settings,
    ],
    limitMs: 60_000,
  });

  const answer = stdout.trim();
  if (exitCode === 0) {
    return { isDone: answer !== "running", ...(/^[0-9a-f]+$/.test(answer) && { snapshot: answer }) };
  }

  // Every reader of the API sees this message, and the output may hold data or credentials.
  const { code, message } = explainBackup(stdout, connection.at);
  throw new FlotillaError(
    code,
    stderr.trim() || `${message}; see journalctl -t flotilla-seed on the machine of ${name}`,
  );
}

/** The backup unit and timer that run beside the primary of a replica set; none without a repository. */
function backupUnitsOfPrimary(template: string, declared: DataOptions, files: Unit["attachments"]): Unit[] {
  if (declared.secret === undefined) return [];

  const data = replicated(declared);
  const [service, secret] = [singleServiceOf(template), files.filter(({ name }) => name === data.secret)];
  const store = toRepository(service, data, secret, "backup");
  const backup = `${environment({ RESTORE_AFTER: data.hooks.restore, RESTORE_VERIFY: "yes" })}\n${store.backup}`;
  const text = backupText(primaryUnitOf(template), template, data, data.intervalMs, { ...store, backup });
  const names = derivedNames(service);

  return [
    // Each leader derives this unit again, whichever release it has.
    withEmbeddedPrograms({ name: names.backup, text, attachments: secret }),
    parseUnitWith(names.timer, timerText(template, 3, data.intervalMs), []),
  ];
}

const HOOK_FILE = "primary-hook.sh";

const HOOK_PARTS = [
  "state",
  "process",
  "settings",
  "logical",
  "report",
  "databases",
  "unlogged",
  "pool",
  "rebuild",
  "serve",
  "hook",
];

let builtIn: { readonly text: string; readonly version: number } | undefined;

/** The script of the built-in hook, and a number that changes with it. */
export function builtInHookScript(): NonNullable<typeof builtIn> {
  if (builtIn) return builtIn;

  const parts = HOOK_PARTS.map((part) => shellScript(`features/replica-sets/scripts/postgresql/${part}.sh`));
  const text = [...programScripts("postgresql-password"), ...parts].join("\n");
  builtIn = { text, version: scriptVersion(text) };
  return builtIn;
}

/** Adds the built-in hook to the files of an instance that uses it. It is not stored, so a new release updates it. */
function withBuiltInHook({ catalog, state }: View, record: UnitRecord, machine: string): UnitRecord {
  const primary = catalog.get(record.name)?.flotilla.primary;
  if (primary?.hook !== builtInHook) return record;

  const { text, version } = builtInHookScript();
  const single = state.newestData.get(singleServiceOf(primary.template));
  const pooled = single?.machine === machine && single.paths?.mounts ? [single.paths.directory] : [];

  const files = [{ name: HOOK_FILE, text }, ...pooled.map((text) => ({ name: "pool-dataset", text }))].map(
    (file) => ({ kind: "file", ...file, mode: 0o600, isSecret: false }) as const,
  );

  // The version also changes when the second file comes or goes.
  return withSuppliedFiles(record, files, version + pooled.length);
}

/** The shell command to which the cluster appends a verb and its arguments. */
export const hookCommandOf = (unit: string, hook: string): string =>
  hook === builtInHook ? `exec bash ${filesDirectory}/${unit}/${HOOK_FILE}` : hook;

const operations = (bind: BindOperation) => ({
  callHook: bind(callHook, 2),
  stageLatest: bind(stageLatest, 1),
});

declare module "../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  extendUnit: (view, record, machine) => ({ record: withBuiltInHook(view, record, machine) }),
};
