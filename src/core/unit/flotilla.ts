import { readAddresses, readAddressHook } from "../../features/addresses/options/address.ts";
import { checksumFile, readArtifact } from "../../features/artifacts/options/artifact.ts";
import { formatOfData, readData } from "../../features/datasets/options/data.ts";
import { healthOptionNames, readHealth } from "../../features/health/options/health.ts";
import { readRoles } from "../../features/health/options/role.ts";
import { readProxy, readRoutes } from "../../features/proxy/options/route.ts";
import { readUpstreams } from "../../features/proxy/options/upstream.ts";
import { readPrimary } from "../../features/replica-sets/options/primary.ts";
import { FlotillaError } from "../../util/error.ts";
import { firstFormat } from "../format.ts";
import { parseBoolean } from "./boolean.ts";
import { namesOf } from "./fleet-option-table.ts";
import { flotillaOption, flotillaOptionTable } from "./flotilla-option-table.ts";
import { isUnitName, parseUnitName } from "./name.ts";
import { invalidOption, readOption } from "./option.ts";
import {
  assignmentsIn,
  type Item,
  lastOf,
  listOf,
  type ParseContext,
  placeOf,
  wordsOf,
} from "./parse-context.ts";
import { normalizePath } from "./path.ts";
import { type NamedPort, readPorts } from "./port.ts";
import { parseCpu, parseSize } from "./size.ts";
import { formatOfSpellings } from "./spellings.ts";
import { parseFailoverDelay, parseTimeSpan } from "./time-span.ts";
import { readWantedFiles, type WantedFile } from "./wanted-files.ts";
import { splitWords } from "./words.ts";

/** The options of `[X-Flotilla]`, which fleet never had. */
export interface FlotillaOptions {
  /** Whether it must never run twice; undefined: decided by whether it needs a mount. */
  readonly exclusive: boolean | undefined;
  /** Units that must be active, on any machine, before this one starts. */
  readonly after: readonly string[];
  /** How many instances of its template may be on one machine. */
  readonly maxPerMachine: number | undefined;
  /** The metadata key over whose values the instances of its template are spread. */
  readonly spreadBy: string | undefined;
  readonly needs: Reservation;
  /** What happens after a failure; undefined: failures are not remembered. */
  readonly onFailure: "stay" | "move" | undefined;
  /** How often it moves because of failures before it is given up. */
  readonly onFailureLimit: number;
  /** Its ports, for DNS. */
  readonly ports: readonly NamedPort[];
  /** Whether it returns to its former machine. */
  readonly sticky: boolean;
  /** FailoverDelay= in whole seconds. */
  readonly failoverDelayS: number | undefined;
  /** The format that its options need. */
  readonly format: number;
  /** The files that are submitted with it, beside its unit file. */
  readonly files: readonly WantedFile[];
}

/** What a unit says about the backups that it makes. */
export interface BackupOptions {
  readonly of: string;
  readonly maxAgeMs: number | undefined;
  /** How long after a verification the next one is due; undefined: none is made automatically. */
  readonly verifyMs: number | undefined;
  /** restic's repository, if the unit file names it. It may also be in a secret file. */
  readonly repository: string | undefined;
  /** It can save a stopped service: it says BACKUP_STOPPED=no, which the cluster changes to yes for such a run. */
  readonly isForStopped: boolean;
  /** Its command has an --exclude option, so a snapshot may lack files of the directory. */
  readonly excludesFiles: boolean;
  /** It saves to the disk of another machine: it says BACKUP_COPY=, and the cluster chooses the machine. */
  readonly isForMachine: boolean;
}

/** What a unit reserves on a machine. */
export interface Reservation {
  readonly memoryBytes: number;
  /** In thousandths of a core. */
  readonly cpuMilli: number;
}

const section = "X-Flotilla";
const known = namesOf(flotillaOptionTable);

/**
 * Reads `[X-Flotilla]`. A mistake in it is an error and not a warning, because only Flotilla reads this section.
 * @throws FlotillaError `flotilla-option-unknown`, `flotilla-option-invalid`
 */
export function readFlotillaOptions(ctx: ParseContext): FlotillaOptions {
  const assignments = assignmentsIn(ctx, section);
  for (const { key, line } of assignments)
    if (!known.includes(key))
      throw new FlotillaError("flotilla-option-unknown", `unknown option ${key}= in [${section}]`, {
        at: placeOf(ctx, line),
        hint: `valid options: ${known.map((name) => `${name}=`).join(" ")}`,
      });
  const exclusive = lastOf(ctx, section, "Exclusive");
  const after = wordsOf(ctx, listOf(ctx, section, "After"), "keep");
  const primary = readPrimary(ctx);
  const data = primary ? undefined : readData(ctx);
  const [artifact, addressHook] = [readArtifact(ctx), readAddressHook(ctx)];
  const [ports, proxy] = [readPorts(ctx), readProxy(ctx)];
  const stated = data ? true : exclusive && exclusiveIn(ctx, exclusive);
  return {
    data,
    primary,
    exclusive: primary ? primary.fencing === "lease" : stated,
    after: [...new Set(after.map((item) => unitNamed(ctx, item)))],
    maxPerMachine: instancesOnly(ctx, "MaxPerMachine", wholeNumber),
    spreadBy: instancesOnly(ctx, "SpreadBy", (text) => (/^[^\s=,]+$/.test(text) ? text : undefined)),
    needs: {
      memoryBytes: readOption(ctx, "Memory", parseSize) ?? 0,
      cpuMilli: readOption(ctx, "CPU", parseCpu) ?? 0,
    },
    onFailure: readOption(ctx, "OnFailure", (text) =>
      text === "stay" || text === "move" ? text : undefined,
    ),
    onFailureLimit: readOption(ctx, "OnFailureLimit", wholeNumber) ?? DEFAULT_FAILURES_MAX,
    health: readHealth(ctx),
    addresses: primary ? [] : readAddresses(ctx),
    ports,
    roles: readRoles(ctx),
    sticky: readOption(ctx, "Sticky", parseBoolean) ?? false,
    backup: readBackup(ctx),
    restores: readOption(ctx, "Restore", (text) => (isUnitName(text) ? text : undefined)),
    wantsReplicationKey: readOption(ctx, "ReplicationKey", parseBoolean) ?? false,
    backupDirectory: normalizePath(variableOf(ctx, "BACKUP_DIRECTORY") ?? ""),
    backupMounts: variableOf(ctx, "BACKUP_MOUNTS")?.split(":"),
    maxDataLossMs: readOption(ctx, "MaxDataLoss", (text) =>
      text === "infinity" ? Number.POSITIVE_INFINITY : parseTimeSpan(text),
    ),
    failoverDelayS: readOption(ctx, "FailoverDelay", parseFailoverDelay),
    minHealthyMs: readOption(ctx, "MinHealthyTime", upToAnHour),
    format: Math.max(formatOf(assignments.map(({ key }) => key)), formatOfData(data), formatOfSpellings(ctx)),
    artifact,
    upstreams: readUpstreams(ctx),
    routes: readRoutes(ctx, ports),
    proxy,
    addressHook,
    files: readWantedFiles(ctx, [
      [(primary?.data ?? data)?.secret, "secret"],
      [addressHook, "secret"],
      [proxy?.certificate, "secret"],
      [artifact && artifact.hash === undefined ? checksumFile : undefined, "file"],
    ]),
  };
}

/** Some options say where one placement goes, and a global unit has no placement. */
export function refusePlacingOfGlobal(ctx: ParseContext): void {
  for (const { key, line } of assignmentsIn(ctx, section))
    if (flotillaOption(key)?.isForPlacement)
      throw invalidOption(
        ctx,
        line,
        `${key}= cannot be used with Global=`,
        healthOptionNames.includes(key)
          ? "global units have no health checks; to run one instance on each machine, use a template with Conflicts=NAME@*.service in [X-Fleet]"
          : "a global unit runs on every matching machine",
      );
}
const DEFAULT_FAILURES_MAX = 3;
const wholeNumber = (text: string): number | undefined =>
  /^[1-9]\d{0,5}$/.test(text) ? Number(text) : undefined;

/** A member that does not know an option would refuse the unit, and stop at it. */
function formatOf(keys: readonly string[]): number {
  return Math.max(firstFormat, ...keys.map((key) => flotillaOption(key)?.format ?? firstFormat));
}

const positiveSpan = (text: string): number | undefined => parseTimeSpan(text) || undefined;

function upToAnHour(text: string): number | undefined {
  const ms = parseTimeSpan(text);
  return ms !== undefined && ms <= 3_600_000 ? ms : undefined;
}

/** The value of a variable of Environment= that holds an absolute path. */
function variableOf(ctx: ParseContext, name: string): string | undefined {
  const words = wordsOf(ctx, listOf(ctx, "Service", "Environment"), "drop");
  return words.findLast(({ text }) => text.startsWith(`${name}=/`))?.text.slice(name.length + 1);
}

function readBackup(ctx: ParseContext): FlotillaOptions["backup"] {
  const of = readOption(ctx, "Backup", (text) => (isUnitName(text) ? text : undefined));
  const maxAgeMs = readOption(ctx, "BackupMaxAge", positiveSpan);
  const verifyMs = readOption(ctx, "BackupVerify", positiveSpan);
  const words = wordsOf(ctx, listOf(ctx, "Service", "Environment"), "drop").map(({ text }) => text);
  const repository = words.findLast((word) => /^RESTIC_REPOSITORY=./.test(word))?.replace(/^[^=]*=/, "");
  if (of !== undefined)
    return {
      ...{ of, maxAgeMs, verifyMs, repository },
      isForStopped: words.includes("BACKUP_STOPPED=no"),
      excludesFiles: listOf(ctx, "Service", "ExecStart").some(({ value }) =>
        splitWords(value, "drop")?.some((word) => /^--i?exclude/.test(word)),
      ),
      isForMachine: words.includes("BACKUP_COPY="),
    };
  for (const key of ["BackupMaxAge", "BackupVerify"]) {
    const line = lastOf(ctx, section, key)?.line;
    const hint = "specify the unit to back up, for example Backup=app-redis.service";
    if (line !== undefined) throw invalidOption(ctx, line, `${key}= has no effect without Backup=`, hint);
  }
  return undefined;
}

function instancesOnly<T>(
  ctx: ParseContext,
  key: string,
  parse: (text: string) => T | undefined,
): T | undefined {
  const value = readOption(ctx, key, parse);
  const { name, template, isTemplate } = ctx.name;
  if (value === undefined || isTemplate || template !== undefined) return value;
  const line = lastOf(ctx, section, key)?.line ?? 0;
  const hint = "name the unit NAME@INSTANCE.service, or use Conflicts= in [X-Fleet]";
  throw invalidOption(ctx, line, `${key}= is valid only in template instances, not in ${name}`, hint);
}

function exclusiveIn(ctx: ParseContext, { text, line }: Item): boolean {
  const value = parseBoolean(text);
  if (value !== undefined) return value;
  const hint = "set Exclusive=yes or Exclusive=no, or remove the option";
  throw invalidOption(ctx, line, `invalid value: Exclusive=${text}`, hint);
}

function unitNamed(ctx: ParseContext, { text, line }: Item): string {
  try {
    return parseUnitName(text).name;
  } catch (cause) {
    const [at, hint] = [placeOf(ctx, line), "for example After=app-redis.service"];
    throw new FlotillaError("flotilla-option-invalid", "After= requires valid unit names", {
      at,
      hint,
      cause,
    });
  }
}
