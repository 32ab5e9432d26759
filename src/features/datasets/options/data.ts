// Parses Data= and the options that belong to it into one `DataOptions`: which directories a service has, where their
// snapshots go, and how often. It also has the names of the units that the cluster derives from them. hooks.ts
// documents each option.

import { invalidOption, type OptionContext, readOption } from "../../../core/unit/option.ts";
import {
  assignmentsIn,
  fault,
  isSet,
  lastOf,
  listOf,
  valuesOf,
  wordsOf,
} from "../../../core/unit/parse-context.ts";
import { normalizePath, parseBoolean, parseSize, parseTimeSpan } from "../../../core/unit/values.ts";
import { kindNames } from "./kinds.ts";

export type StandbyMethod = "restic" | "btrfs";

/** The data that a service declares with Data= and the options that begin with it. */
export interface DataOptions {
  /** The first of `directories`, to which `kind` and `hooks` apply. */
  readonly directory: string;
  /** Where the data really are: DynamicUser= makes the usual path a link. */
  readonly directories: readonly string[];
  readonly kind: string;
  /** How snapshots reach a standby machine. `yes`: the leader chooses; undefined: there is no standby. */
  readonly standby: StandbyMethod | "yes" | undefined;
  /** With DataStandby=sync, which takes no snapshots: the least size of the volume. */
  readonly volumeBytes?: number;
  /** Undefined: there is only a standby, or the secret file names the repository. */
  readonly repository: string | undefined;
  /** Only a repository and DataStandby=restic need one. */
  readonly secret: string | undefined;
  readonly intervalMs: number;
  /** DataInterval= is set, and overrides the default of the cluster. */
  readonly hasOwnInterval?: true;
  /** The time between backups to the repository, if there is a standby as well. */
  readonly archiveMs: number | undefined;
  /** Options of `restic forget`; empty: all snapshots are kept. */
  readonly keep: readonly string[];
  /** The user's shell commands. */
  readonly hooks: { readonly [step in "before" | "after" | "restore" | "verify"]?: string };
}

/** Where bootstrap mounts the btrfs pool of a machine. */
export const poolDirectory = "/var/lib/flotilla-pool";

/** The dataset on a synchronous volume, whose mount point has the volume's name. */
export const datasetInVolume = (name: string): string => `/var/lib/flotilla-sync/${name}/data`;

export const volumeNameIn = (dataset = ""): string | undefined =>
  /^\/var\/lib\/flotilla-sync\/([^/]+)\/data$/.exec(dataset)?.[1];

/** A synchronous volume without DataBackup= has no backup unit and no timer. */
export const hasSnapshots = ({ volumeBytes, secret }: DataOptions): boolean =>
  volumeBytes === undefined || secret !== undefined;

const VOLUME_BYTES_MIN = 512 * 2 ** 20;
export const DEFAULT_VOLUME_BYTES = 2 * 2 ** 30;
export const DEFAULT_INTERVAL_MS = 60_000;
const ARCHIVE_MS = 900_000;

/** The longest timeout of an operation on backups. */
export const BACKUP_S_MAX = 86_400;

/** The age at which a snapshot is overdue. */
export const maxSnapshotAgeMs = (intervalMs: number): number => Math.max(60_000, 5 * intervalMs);

const section = "X-Flotilla";
const defaultKeep = ["--keep-last=20", "--keep-hourly=24", "--keep-daily=14"];

/** The file that a snapshot locks while it pauses a service. Its modification time is the end of the pause; see pause.sh. */
export const pauseLockOf = (service: string): string => `/run/${service.replace(/\.service$/, "")}-pause`;

/** The names of the units that the cluster derives for a service with Data=. */
export function derivedNames(service: string): DerivedNames {
  const timer = service.replace(/\.service$/, ".timer");
  return {
    restore: `flotilla-restore@${service}`,
    timer: `flotilla-backup@${timer}`,
    backup: `flotilla-backup@${service}`,
    archiveTimer: `flotilla-archive@${timer}`,
    archive: `flotilla-archive@${service}`,
  };
}

type DerivedNames = Readonly<Record<"restore" | "timer" | "backup" | "archiveTimer" | "archive", string>>;

export const isDerived = (unit: string): boolean => /^flotilla-(backup|restore|archive)@/.test(unit);

/** The units by which a plan names a group. The backup of a replica set may have no others. */
export const withoutDerived = (group: readonly string[]): readonly string[] =>
  group.every(isDerived) ? group : group.filter((unit) => !isDerived(unit));

/** The service of an archive unit, which backs up a service with a standby; undefined for any other unit. */
export const archivedBy = (unit: string): string | undefined =>
  /^flotilla-archive@(.+\.service)$/.exec(unit)?.[1];

/** @throws FlotillaError `flotilla-option-invalid` */
export const readData = (ctx: OptionContext): DataOptions | undefined => readDeclaration(ctx, false);

/** The data of a replica set, which need neither a backup nor a standby. @throws FlotillaError `flotilla-option-invalid` */
export const readReplicatedData = (ctx: OptionContext): DataOptions | undefined => readDeclaration(ctx, true);

function readDeclaration(ctx: OptionContext, isReplicated: boolean): DataOptions | undefined {
  const first = assignmentsIn(ctx, section).find(
    ({ key }) => key.startsWith("Data") && listOf(ctx, section, key).length > 0,
  );
  if (!first) return undefined;

  const refuse = (message: string, hint: string) => invalidOption(ctx, first.line, message, hint);
  const directories = readDirectories(ctx, isReplicated);
  const [directory] = directories;
  if (directory === undefined) {
    throw refuse(`${first.key}= requires a data directory in Data=`, "for example Data=/var/lib/app");
  }

  if (!isReplicated) checkService(ctx, refuse);

  const backup =
    readOption(ctx, "DataBackup", (text) => (/^(\/|\w+:)./.test(text) ? text : parseSwitch(text))) ||
    undefined;

  const standby = readOption(ctx, "DataStandby", parseStandby) || undefined;
  const isSync = typeof standby === "number";
  if (isSync && isReplicated) {
    throw refuse("a replica set already replicates every write", "remove DataStandby=sync");
  }

  if (isSync && standby < VOLUME_BYTES_MIN) {
    throw refuse("a synchronous volume needs at least 512M", "for example DataStandby=sync 10G");
  }

  if (backup === undefined && standby === undefined && !isReplicated) {
    throw refuse(
      "Data= requires DataBackup=, DataStandby= or both",
      "for example DataBackup=/srv/nas/backups/app",
    );
  }

  const archiveMs = readOption(ctx, "DataBackupInterval", parseInterval);
  if (archiveMs !== undefined && !(backup && standby)) {
    // DataInterval=1d would also give daily backups, but a single service would then fail over from a copy that is a day old.
    const remedy = isReplicated ? "use DataInterval= instead" : "add DataStandby=yes";
    throw refuse(
      "DataBackupInterval= requires both DataBackup= and DataStandby=",
      backup ? remedy : "name a repository in DataBackup=, or remove the interval",
    );
  }

  if (backup && `${normalizePath(backup)}/`.startsWith(`${lastDirectory(ctx)}/`)) {
    throw refuse(
      "the repository is inside the data directory",
      "choose a location that every machine can reach",
    );
  }

  const hooks = readHooks(ctx);
  if (
    standby === "btrfs" &&
    backup === undefined &&
    (hooks.before ?? hooks.after ?? hooks.restore ?? lastOf(ctx, section, "DataKeep"))
  ) {
    throw refuse(
      "DataStandby=btrfs supports neither DataKeep= nor hooks other than verify",
      "btrfs snapshots are atomic, and their retention is fixed",
    );
  }

  const secret = readOption(ctx, "DataSecret", (text) => /^\w[\w.-]*$/.exec(text)?.[0]) ?? "restic.env";
  const intervalMs = readOption(ctx, "DataInterval", parseInterval);
  return {
    directory,
    directories,
    kind: readOption(ctx, "DataKind", (text) => kindNames.find((kind) => kind === text)) ?? "files",
    repository: backup === "yes" ? undefined : backup,
    secret: backup || standby === "restic" ? secret : undefined,
    ...(isSync
      ? {
          volumeBytes: standby,
          standby: undefined,
          intervalMs: archiveMs ?? ARCHIVE_MS,
          archiveMs: undefined,
        }
      : {
          standby,
          intervalMs: intervalMs ?? DEFAULT_INTERVAL_MS,
          ...(intervalMs !== undefined && { hasOwnInterval: true }),
          archiveMs: backup && standby ? (archiveMs ?? ARCHIVE_MS) : undefined,
        }),
    keep: readKeep(ctx) ?? defaultKeep,
    hooks,
  };
}

/** Earlier releases read only the last line of an option. Their units must still parse, so only that line can be an error. */
function readAll<T>(ctx: OptionContext, key: string, parse: (text: string) => T | undefined): T[] {
  if (readOption(ctx, key, parse) === undefined) return [];

  return valuesOf(ctx, section, key).flatMap(({ text, line }): T[] => {
    const value = parse(text);
    if (value === undefined) fault(ctx, line, `${key}=${text} is invalid: correct or remove the line`);
    return value === undefined ? [] : [value];
  });
}

const parseSwitch = (text: string): "yes" | false | undefined => parseBoolean(text) && "yes";

/** A number is the size of a synchronous volume. */
function parseStandby(text: string): DataOptions["standby"] | number | false {
  const [sync, size] = /^sync(?:\s+(\S+))?$/.exec(text) ?? [];
  if (sync) return size === undefined ? DEFAULT_VOLUME_BYTES : parseSize(size) || undefined;
  return text === "restic" || text === "btrfs" ? text : parseSwitch(text);
}

const parseDirectory = (text: string): string | undefined =>
  normalizePath(text) === "/" ? undefined : normalizePath(text);

const lastDirectory = (ctx: OptionContext): string | undefined => readOption(ctx, "Data", parseDirectory);

function readDirectories(ctx: OptionContext, isReplicated: boolean): string[] {
  const all = readAll(ctx, "Data", parseDirectory);
  return isReplicated ? all.slice(-1) : [...new Set(all.map((directory) => realDirectory(ctx, directory)))];
}

/** With DynamicUser=, systemd keeps the directories that it manages below private/, and links to them. */
function realDirectory(ctx: OptionContext, directory: string): string {
  const [, parent = "", rest = ""] = /^\/var\/(lib|cache|log)\/(.+)$/.exec(directory) ?? [];
  const key = { lib: "StateDirectory", cache: "CacheDirectory", log: "LogsDirectory" }[parent];
  if (key === undefined || !isSet(ctx, "Service", "DynamicUser")) return directory;

  const managed = wordsOf({ ...ctx, warnings: [] }, listOf(ctx, "Service", key), "drop");
  const isManaged = managed.some(({ text }) => {
    const name = `${normalizePath(`/${text.split(":")[0]}`)}/`;
    return name.startsWith(`/${rest}/`) || `/${rest}/`.startsWith(name);
  });

  return isManaged ? `/var/${parent}/private/${rest}` : directory;
}

/** A later rule for the same period replaces the earlier one, as in restic. `all` on any line keeps everything. */
function readKeep(ctx: OptionContext): string[] | undefined {
  const lines = readAll(ctx, "DataKeep", parseKeep);
  if (lines.length === 0) return undefined;
  return lines.some((rules) => rules.length === 0) ? [] : lines.flat();
}

function checkService(ctx: OptionContext, refuse: (message: string, hint: string) => Error): void {
  if (!/^[\w.-]{1,200}\.service$/.test(ctx.name.name)) {
    throw refuse(
      "Data= requires a non-template service whose name has only letters, digits and _.-",
      "for instances, see flotillactl templates backup.service",
    );
  }

  if (lastOf(ctx, section, "Exclusive") && !isSet(ctx, section, "Exclusive")) {
    throw refuse("a service with Data= must be exclusive", "remove Exclusive=no");
  }

  if (lastOf(ctx, "Service", "Type")?.text === "oneshot" && !isSet(ctx, "Service", "RemainAfterExit")) {
    throw refuse(
      "Data= is backed up only while the service is active, and a oneshot service does not stay active",
      "add RemainAfterExit=yes",
    );
  }
}

function readHooks(ctx: OptionContext): DataOptions["hooks"] {
  const entries = listOf(ctx, section, "DataHook").map(({ value, line }) => {
    const [, step, command] = /^(before|after|restore|verify)\s+(.+)$/.exec(value) ?? [];
    if (step !== undefined) return [step, command];

    throw invalidOption(
      ctx,
      line,
      "DataHook= requires a step and a command",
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
