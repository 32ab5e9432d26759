import { parseBoolean } from "./boolean.ts";
import { invalidOption, readOption } from "./option.ts";
import { assignmentsIn, isSet, lastOf, listOf, type ParseContext } from "./parse-context.ts";
import { normalizePath } from "./path.ts";
import { parseTimeSpan } from "./time-span.ts";

/** The data that a service declares with Data= and the options that begin with it. */
export interface DataOptions {
  readonly directory: string;
  readonly kind: string;
  /** How snapshots reach a standby machine; undefined: they go to a repository. */
  readonly standby: "restic" | "btrfs" | undefined;
  /** Undefined: there is a standby, or the secret file names the repository. */
  readonly repository: string | undefined;
  /** btrfs needs none. */
  readonly secret: string | undefined;
  readonly intervalMs: number;
  /** Options of `restic forget`; empty: all snapshots are kept. */
  readonly keep: readonly string[];
  /** The user's shell commands. */
  readonly hooks: { readonly [step in "before" | "after" | "restore" | "verify"]?: string };
}

const section = "X-Flotilla";
const kinds = ["files", "redis", "redis-rdb", "postgresql", "mariadb", "freeze"];
const defaultKeep = ["--keep-last=20", "--keep-hourly=24", "--keep-daily=14"];

/** The names of the units that the cluster derives for a service with Data=. */
export function derivedNames(service: string): Readonly<Record<"restore" | "timer" | "backup", string>> {
  return {
    restore: `flotilla-restore@${service}`,
    timer: `flotilla-backup@${service.replace(/\.service$/, ".timer")}`,
    backup: `flotilla-backup@${service}`,
  };
}

export const isDerived = (unit: string): boolean => /^flotilla-(backup|restore)@/.test(unit);

/** @throws FlotillaError `flotilla-option-invalid` */
export function readData(ctx: ParseContext): DataOptions | undefined {
  const first = assignmentsIn(ctx, section).find(
    ({ key }) => key.startsWith("Data") && listOf(ctx, section, key).length > 0,
  );
  if (!first) return undefined;
  const refuse = (message: string, hint: string) => invalidOption(ctx, first.line, message, hint);
  const directory = readOption(ctx, "Data", (text) =>
    normalizePath(text) === "/" ? undefined : normalizePath(text),
  );
  if (directory === undefined)
    throw refuse(`${first.key}= needs a data directory`, "for example Data=/var/lib/app");
  checkService(ctx, refuse);
  const backup = readOption(ctx, "DataBackup", (text) =>
    parseBoolean(text) || /^(\/|\w+:)./.test(text) ? text : undefined,
  );
  const standby = readOption(ctx, "DataStandby", (text) =>
    text === "restic" || text === "btrfs" ? text : undefined,
  );
  if ((backup === undefined) === (standby === undefined))
    throw refuse(
      "Data= needs exactly one of DataBackup= and DataStandby=",
      "for example DataBackup=/srv/nas/backups/app",
    );
  if (backup && `${normalizePath(backup)}/`.startsWith(`${directory}/`))
    throw refuse(
      "the repository is inside the data directory",
      "choose a store that every machine can reach",
    );
  const hooks = readHooks(ctx);
  if (
    standby === "btrfs" &&
    (hooks.before ?? hooks.after ?? hooks.restore ?? lastOf(ctx, section, "DataKeep"))
  )
    throw refuse(
      "DataStandby=btrfs takes no DataKeep=, and no hook but verify",
      "its snapshots are atomic, and the last 20 are kept",
    );
  const secret = readOption(ctx, "DataSecret", (text) => /^\w[\w.-]*$/.exec(text)?.[0]) ?? "restic.env";
  return {
    directory,
    kind: readOption(ctx, "DataKind", (text) => kinds.find((kind) => kind === text)) ?? "files",
    standby,
    repository: backup && parseBoolean(backup) ? undefined : backup,
    secret: standby === "btrfs" ? undefined : secret,
    intervalMs: readOption(ctx, "DataInterval", parseInterval) ?? 60_000,
    keep: readOption(ctx, "DataKeep", parseKeep) ?? defaultKeep,
    hooks,
  };
}

function checkService(ctx: ParseContext, refuse: (message: string, hint: string) => Error): void {
  if (!/^[\w.-]{1,200}\.service$/.test(ctx.name.name))
    throw refuse(
      "Data= is only for a single service, with letters, digits and _.- in its name",
      "for instances, see flotillactl templates backup.service",
    );
  if (lastOf(ctx, section, "Exclusive") && !isSet(ctx, section, "Exclusive"))
    throw refuse("a service with Data= is exclusive", "remove Exclusive=no");
  if (lastOf(ctx, "Service", "Type")?.text === "oneshot" && !isSet(ctx, "Service", "RemainAfterExit"))
    throw refuse(
      "Data= is only backed up while the service is active, which a oneshot service never is",
      "add RemainAfterExit=yes",
    );
}

function readHooks(ctx: ParseContext): DataOptions["hooks"] {
  const entries = listOf(ctx, section, "DataHook").map(({ value, line }) => {
    const [, step, command] = /^(before|after|restore|verify)\s+(.+)$/.exec(value) ?? [];
    if (step !== undefined) return [step, command];
    throw invalidOption(
      ctx,
      line,
      "DataHook= needs a step and a command",
      "the steps are before, after, restore and verify",
    );
  });
  return Object.fromEntries(entries);
}

function parseInterval(text: string): number | undefined {
  const ms = parseTimeSpan(text) ?? 0;
  return ms >= 1000 && Number.isFinite(ms) ? ms : undefined;
}

function parseKeep(text: string): string[] | undefined {
  if (text === "all") return [];
  const rules = text.split(/\s+/);
  const isValid = rules.every((rule) =>
    /^(last|hourly|daily|weekly|monthly|yearly)=[1-9]\d{0,5}$/.test(rule),
  );
  return isValid ? rules.map((rule) => `--keep-${rule}`) : undefined;
}
