// A backup, a restore or a verification runs on the machine of its service, with the repository and the secrets of the
// service's backup unit. This file builds the command line for each such operation, and reads the list of snapshots
// that one of them prints. Most commands call a function of request.sh; program.ts assembles the shell programs.

import { z } from "zod";
import { restoreDirectory } from "../../../core/lease/paths.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { FileOwner } from "../../owners/state.ts";
import { archivedBy } from "../options/data.ts";
import { programText, programWithInput } from "./program.ts";

/** An operation on the backups of a service, which runs on its machine. */
export type BackupOperation =
  | { readonly do: "init" | "run" }
  /** Takes a btrfs snapshot that stays on this machine, and prints its ID. */
  | { readonly do: "snapshot-here" }
  | { readonly do: "list"; readonly from?: FormerStandby | undefined }
  /**
   * With `attempt`, it runs at low priority, and is skipped if that attempt has already succeeded. With `restore`, it uses the
   * repository, secret and hook of that restore unit.
   */
  | {
      readonly do: "verify";
      readonly from?: FormerStandby | undefined;
      readonly snapshot: string;
      readonly attempt?: string;
      readonly restore?: string | undefined;
    }
  /** Requests a snapshot from the restore unit. `asked` reads the result, and `withdraw` cancels the request. */
  | {
      readonly do: "ask";
      /** For the snapshot `set-aside`. */
      readonly directory?: string;
      readonly from?: FormerStandby | undefined;
      readonly restore: string;
      readonly snapshot: string;
      readonly time?: string | undefined;
    }
  /** The steps of compare.sh. Only `restic-manifest` needs the backup unit on its machine. */
  | { readonly do: "restic-manifest"; readonly snapshot: string; readonly from: FormerStandby | undefined }
  | { readonly do: "btrfs-manifest"; readonly snapshot: string; readonly directory: string }
  | {
      readonly do: "compare";
      readonly path: string;
      readonly placementNumber: number;
      readonly manifest: string;
      readonly bootId?: string | undefined;
    }
  | { readonly do: "try-password"; readonly password: string }
  /** Restores a snapshot beside the directory of a replica set. */
  | { readonly do: "stage"; readonly snapshot: string; readonly time?: string | undefined }
  | { readonly do: "asked" | "withdraw"; readonly restore: string }
  /** The later steps of a restore into another service, on the machine of that service. */
  | ({ readonly do: "swap" | "keep" | "revert" } & IntoTarget);

/** A machine whose replica is read instead of the standby's. Both fields are empty for the service's own machine. */
export interface FormerStandby {
  /** As in BACKUP_HOST. */
  readonly host: string;
  readonly hostKey: string;
}

/** The service that receives the snapshot of another. */
export interface IntoTarget {
  /** Identifies the steps of one restore. */
  readonly attempt: string;
  readonly service: string;
  readonly restore: string | undefined;
  /** The unit whose environment applies instead of the backup unit's. */
  readonly settings: string | undefined;
}

/** A snapshot of one service that is copied to the machine of another. `by` is the backup unit. */
export interface Transfer {
  readonly source: Pick<IntoTarget, "service" | "settings"> & { readonly by: string };
  readonly target: IntoTarget & { readonly by: string };
  readonly snapshot: string;
  readonly time: string | undefined;
  readonly from?: FormerStandby | undefined;
  readonly kind: string;
  readonly needsHook: boolean;
  /** The accounts that owned the files where the snapshot was taken. Undefined for the IDs of a container. */
  readonly owners?: readonly FileOwner[] | undefined;
  readonly limitS: number;
}

export interface TransferSide {
  readonly command: readonly string[];
  readonly cancel: readonly string[];
}

/** systemd removes a private /var/tmp however its unit ends; after a power cut, at the next boot. */
const inScratch = "-p PrivateTmp=yes --setenv=SCRATCH=/var/tmp/verify";

/** For background work: the lowest priority, at most half a core, and the first choice of the OOM killer. */
const atLowCost =
  "-p Nice=19 -p CPUWeight=1 -p CPUQuota=50% -p IOWeight=1 -p IOSchedulingClass=idle -p OOMScoreAdjust=1000";

const call = (...args: string[]): string[] => ["sh", "-ec", programText("request"), "backup", ...args];

const callWithInput = (...args: string[]): string[] => [
  "sh",
  "-ec",
  programWithInput("request"),
  "backup",
  "with_input",
  ...args,
];

const fromMachine = (from?: FormerStandby): string[] =>
  from ? ["from_machine", from.host, from.hostKey] : [];

/** A function of a program that runs in a transient unit, with the settings of a backup unit. */
interface UnitCall {
  readonly backupUnit: string;
  readonly limitS: number;
  /** The text of the program. */
  readonly program: string;
  /** Further options for systemd-run. */
  readonly options?: string | undefined;
  /** A unit whose environment applies instead of the backup unit's, if it uses restic. */
  readonly settingsUnit?: string | undefined;
  /** The function's name, and its arguments. */
  readonly args: readonly string[];
}

/** The words that call `in_unit` of request.sh. */
export function inUnitCall({
  backupUnit,
  limitS,
  program,
  options = "",
  settingsUnit = "",
  args,
}: UnitCall): string[] {
  return ["in_unit", backupUnit, String(limitS), program, options, settingsUnit, ...args];
}

/** The command line of an operation of the backup unit `unit`. Its processes are stopped after `limitS`. */
export function backupCommand(unit: string, operation: BackupOperation, limitS: number): readonly string[] {
  const common = { backupUnit: unit, limitS };

  const inUnit = (program: string, args: string[], more?: Pick<UnitCall, "options" | "settingsUnit">) =>
    call(...inUnitCall({ ...common, program: programText(program), args, ...more }));

  const comparing = (...args: string[]): string[] => [
    ...["timeout", String(limitS), "nice", "-n19", "ionice", "-t", "-c3"],
    ...["sh", "-ec", programWithInput("compare"), "compare", ...args],
  ];

  switch (operation.do) {
    case "init":
      return inUnit("store", ["init"]);
    case "snapshot-here":
      return inUnit("store", ["btrfs_snapshot_here"]);
    case "list":
      return inUnit("store", [...fromMachine(operation.from), "list"]);
    case "verify": {
      const { snapshot, attempt = "", restore = "" } = operation;
      return inUnit("store", [...fromMachine(operation.from), "verify", attempt, snapshot], {
        options: attempt === "" ? inScratch : `${inScratch} ${atLowCost}`,
        settingsUnit: restore,
      });
    }
    case "restic-manifest": {
      const step = [...fromMachine(operation.from), "restic_manifest", operation.snapshot];
      return inUnit("compare", step, { options: `${inScratch} ${atLowCost}` });
    }
    case "btrfs-manifest":
      return comparing("btrfs_manifest", operation.directory, operation.snapshot);
    case "compare":
      return comparing("compare", operation.path, String(operation.placementNumber), operation.bootId ?? "");
    case "stage":
      return inUnit("store", ["stage", operation.snapshot, operation.time ?? ""]);
    case "try-password":
      return callWithInput(
        ...inUnitCall({ ...common, program: programWithInput("store"), args: ["try_password"] }),
      );
    case "run":
      return call("run", unit, String(limitS));
    case "ask":
      return call(
        "ask",
        `${restoreDirectory}/${operation.restore}`,
        operation.snapshot,
        ...(operation.directory
          ? ["", "directory", operation.directory]
          : requestDetails(unit, operation.time, operation.from)),
      );
    case "asked":
    case "withdraw":
      return call(operation.do, `${restoreDirectory}/${operation.restore}`);
    case "swap":
    case "keep":
    case "revert": {
      const { attempt, service, restore = "", settings = "" } = operation;
      const step = [operation.do, attempt, service, restore];
      return inUnit("into", step, { settingsUnit: settings });
    }
  }
}

export function inputOf(operation: BackupOperation): string | undefined {
  if (operation.do === "compare") return operation.manifest;
  return operation.do === "try-password" ? operation.password : undefined;
}

/** The lines of a restore request that follow the snapshot. */
function requestDetails(unit: string, time = "", from?: FormerStandby): string[] {
  if (archivedBy(unit)) return [time, "archive"];
  if (from) return [time, "standby", from.host, from.hostKey];
  return time ? [time] : [];
}

/** The commands for both machines. The output of `send` is the input of `receive`. */
export function transferCommands(transfer: Transfer): Record<"send" | "receive", TransferSide> {
  const { source, target, snapshot, time = "", kind, needsHook, limitS } = transfer;

  const side = (step: string, { by, settings = "" }: Transfer["source"], options: string, args: string[]) => {
    const name = `restore-into-${target.attempt}-${step}.service`;
    const inUnit = inUnitCall({
      backupUnit: by,
      limitS,
      program: programWithInput("into"),
      options: `--unit=${name} ${options}`,
      settingsUnit: settings,
      args: [...(step === "send" ? fromMachine(transfer.from) : []), step, ...args],
    });

    return { command: callWithInput(...inUnit), cancel: call("cancel", name) };
  };

  const origin = `${snapshot} of ${source.service}${time && ` as of ${time}`}`;
  const receiver = [target.attempt, target.service, target.restore ?? ""];
  return {
    send: side("send", source, inScratch, [
      source.service,
      snapshot,
      time,
      ...(transfer.owners
        ? ["names", ...transfer.owners.map(({ kind, name, id }) => `${kind} +${id} ${name}:${id}`)]
        : []),
    ]),
    receive: side("receive", target, "", [...receiver, origin, kind, needsHook ? "yes" : "no", time]),
  };
}

/** A snapshot in a repository of restic. */
export interface Snapshot {
  readonly id: string;
  /** When its run began. */
  readonly time: string;
  readonly host: string;
  /** The size of all files; null with restic before 0.17. */
  readonly bytes: number | null;
  /** Another live cluster took it, so it is not in the history of this service. */
  readonly isForeign?: boolean;
}

/** Snapshots in restic's list. Newer versions of restic add fields. */
const listed = z.array(
  z.object({
    short_id: z.string(),
    time: z.string(),
    hostname: z.string().default(""),
    tags: z.array(z.string()).nullish(),
    summary: z.object({ total_bytes_processed: z.number() }).optional(),
  }),
);

/**
 * The number of the placement in which a snapshot was made, from its tag `stay-NUMBER`. It orders snapshots of
 * different machines, whose clocks may differ.
 */
const placementIn = (tags: readonly string[] | null | undefined): number =>
  Math.max(0, ...(tags ?? []).map((tag) => Number(/^stay-(\d+)$/.exec(tag)?.[1] ?? 0)));

/** Reads the output of `list` in store.sh, and sorts it with the oldest first. @throws FlotillaError `backup-list-malformed` */
export function snapshotsIn(output: string): Snapshot[] {
  const [json = "", ...lines] = output.trim().split("\n");
  const history = new Map(
    lines.map((line) => line.split(" ")).map(([id, origin], rank) => [id, { origin, rank }]),
  );

  try {
    const rows = listed.nullable().parse(JSON.parse(json)) ?? [];
    return rows
      .map((row) => ({
        ...row,
        rank: history.get(row.short_id)?.rank ?? placementIn(row.tags),
        at: Date.parse(row.time),
      }))
      .sort((a, b) => a.rank - b.rank || a.at - b.at)
      .map(({ short_id, time, hostname, summary }) => ({
        id: short_id,
        time: new Date(time).toISOString(),
        host: hostname,
        bytes: summary?.total_bytes_processed ?? null,
        ...(history.get(short_id)?.origin === "foreign" && { isForeign: true }),
      }));
  } catch (cause) {
    throw new FlotillaError("backup-list-malformed", "cannot parse restic's snapshot list", {
      cause,
    });
  }
}
