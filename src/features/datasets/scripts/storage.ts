// The operations on a machine's disks that the leader runs over SSH. They list, find and delete the directories of a
// dataset, read the free space of the pool, and authorize the keys with which other machines replicate to this one.
// Each function runs a shell script and parses its output.

import { hash } from "node:crypto";
import type { LeaderContext } from "../../../core/leader/context.ts";
import type { MachineController } from "../../../core/leader/machines/controller.ts";
import type { MachineFile } from "../../../core/lease/machine-files.ts";
import { restoreDirectory, runDirectory } from "../../../core/lease/paths.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { runScript } from "../../../core/machine/script.ts";
import { asRoot } from "../../../core/machine/ssh/shell.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { escapePath } from "../../../core/unit/name.ts";
import { describeError, FlotillaError, hasCode } from "../../../util/error.ts";
import { shellScript, withDurableWrites } from "../../../util/shell-script.ts";
import type { Grant } from "../decisions/replication.ts";
import { poolDirectory } from "../options/data.ts";
import type { DatasetPaths } from "../state/dataset.ts";
import { btrfsScript, programText } from "./program.ts";

/** A directory of a dataset on one machine. */
export interface DataDirectory {
  readonly kind: "data" | "set-aside" | "snapshots";
  readonly path: string;
  /** The number of the last placement in which the service used it; 0 if none is recorded. */
  readonly placementNumber: number;
  /** Null if it was not measured, or that took too long. */
  readonly bytes: number | null;
  readonly modifiedMs: number | null;
  /** Its device files that replication leaves out, quoted for the shell. */
  readonly omitted?: string[];
}

const LIST_MS_MAX = 60_000;
const DELETE_MS_MAX = 600_000;

export const withSubvolumeFunctions = (script: string): string =>
  `${shellScript("features/datasets/scripts/btrfs-subvolumes.sh")}${script}`;

export const directoriesScript = (): string =>
  shellScript("features/datasets/scripts/marker.sh") +
  shellScript("features/datasets/scripts/stamp.sh") +
  withSubvolumeFunctions(shellScript("features/datasets/scripts/directories.sh"));

async function run(connection: Connection, args: readonly string[], limitMs: number): Promise<string> {
  const { stdout } = await runScript(connection, {
    shell: "bash",
    text: directoriesScript(),
    isPiped: true,
    args,
    limitMs,
    failure: { code: "data-command-failed" },
  });

  return stdout;
}

/** An overview does not measure btrfs snapshots: each takes a process and a commit of its file system. */
export type Detail = "list" | "overview";

export async function listData(
  connection: Connection,
  paths: DatasetPaths,
  detail: Detail = "list",
): Promise<DataDirectory[]> {
  const { directory, repository = "", mounts = [] } = paths;
  return parseDirectories(await run(connection, [detail, directory, repository, ...mounts], LIST_MS_MAX));
}

export function parseDirectories(output: string): DataDirectory[] {
  const lines = output.matchAll(/^(data|set-aside|snapshots)\t(\d+)\t(\d*)\t(\d*)\t(.+)$/gm);

  // They belong to the dataset's own directory, which is listed first.
  const omitted = output.match(/(?<=^omitted\t).+/gm);
  return [...lines].map(([, kind, placementNumber, bytes, modified, path = ""], index) => ({
    kind: kind as DataDirectory["kind"],
    path,
    placementNumber: Number(placementNumber),
    bytes: bytes ? Number(bytes) : null,
    modifiedMs: modified ? 1000 * Number(modified) : null,
    ...(omitted && index === 0 && { omitted: [...omitted] }),
  }));
}

/** The present path of the directory that the service last used in placement `placementNumber`; null if it was deleted. */
export async function locateData(
  connection: Connection,
  directory: string,
  placementNumber: number,
): Promise<string | null> {
  const output = await run(connection, ["locate", directory, String(placementNumber)], LIST_MS_MAX);
  return /^found\t(.+)$/m.exec(output)?.[1] ?? null;
}

/** `moved`: with a final backup · `failed`: without one · `returned`: a restore on the same machine has set the data aside. */
export type Departed = "moved" | "failed" | "returned";

/** The directory that the service left on this machine, if it has gone back to before its backup at `savedAt`. */
export async function findOlderData(
  connection: Connection,
  directory: string,
  savedAt: number,
  departed: Departed,
): Promise<{ stay: number; path: string } | undefined> {
  const output = await run(connection, ["older", directory, String(savedAt), departed], LIST_MS_MAX);
  const [, stay, path] = /^found\t([1-9]\d*)\t(.+)$/m.exec(output) ?? [];
  return path === undefined ? undefined : { stay: Number(stay), path };
}

/** The ID of the snapshot from which the restore unit `by` has restored the directory; null if it is unknown. */
export async function findRestoredSnapshot(
  connection: Connection,
  directory: string,
  by: string,
): Promise<string | null> {
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: programText("compare"),
    isPiped: true,
    args: ["restored_snapshot", directory, `${restoreDirectory}/${by}.log`],
    failure: { code: "data-command-failed" },
  });

  return /^[\da-f]{8}$/m.exec(stdout)?.[0] ?? null;
}

export async function deleteData(
  connection: Connection,
  directory: string,
  found: DataDirectory,
): Promise<void> {
  await run(connection, ["delete", directory, found.path, String(found.placementNumber)], DELETE_MS_MAX);
}

export async function deleteSuperseded(
  connection: Connection,
  directory: string,
  placementNumber: number,
): Promise<void> {
  await run(connection, ["superseded", directory, String(placementNumber)], DELETE_MS_MAX);
}

export async function setReplicaAside(connection: Connection, path: string): Promise<void> {
  await run(connection, ["damaged", path], DELETE_MS_MAX);
}

export async function unmountData(connection: Connection, directory: string): Promise<void> {
  await run(connection, ["unmount", directory], LIST_MS_MAX);
}

export interface PoolSpace {
  readonly sizeBytes: number;
  readonly freeBytes: number;
  readonly metadataUsedBytes: number;
  /** Includes the space that btrfs has not yet assigned to either data or metadata. */
  readonly metadataFreeBytes: number;
}

/** The pool that bootstrap has created on a machine. */
export type PoolReport =
  | ({ readonly state: "mounted" | "read-only" } & PoolSpace)
  | { readonly state: "unmounted" }
  | { readonly state: "unknown"; readonly error: string };

/** Undefined: the machine has no pool. Rejects with "pool-unreadable", or when the connection ends. */
export async function inspectPool(connection: Connection): Promise<PoolReport | undefined> {
  const unitFile = `/etc/systemd/system/${escapePath(poolDirectory)}.mount`;
  const { stdout, stderr } = await runScript(connection, {
    shell: "sh",
    text: shellScript("features/datasets/scripts/pool.sh"),
    args: [poolDirectory, unitFile],
    asUser: true,
  });

  return parsePool(stdout, stderr);
}

export function parsePool(output: string, stderr: string): PoolReport | undefined {
  const [state, blocks = ""] = output.split("\n");
  if (state === "none") return undefined;
  if (state === "unmounted") return { state };

  const spaces = [...output.matchAll(/^(\S+), (\S+): total=(\d+), used=(\d+)/gm)].map(
    ([, kind = "", profile, total, used]) => ({
      kind,
      copies: profile === "single" ? 1 : 2,
      total: Number(total),
      used: Number(used),
    }),
  );

  const metadata = spaces.find(({ kind }) => kind.endsWith("Metadata"));
  const reserve = spaces.find(({ kind }) => kind === "GlobalReserve");
  if ((state !== "mounted" && state !== "read-only") || !metadata || !reserve) {
    throw new FlotillaError("pool-unreadable", stderr.trim() || `unexpected output: ${output.slice(0, 200)}`);
  }

  const [blockBytes = 0, all = 0, available = 0] = blocks.split(" ").map(Number);

  // The reserve is a part of the metadata.
  const allocated = spaces.reduce((sum, { total, copies }) => sum + total * copies, -reserve.total);
  const unallocated = Math.max(0, blockBytes * all - allocated);
  const metadataUsedBytes = metadata.used + reserve.total;

  return {
    state,
    sizeBytes: blockBytes * all,
    freeBytes: blockBytes * available,
    metadataUsedBytes,
    metadataFreeBytes: Math.max(0, metadata.total - metadataUsedBytes + unallocated / metadata.copies),
  };
}

/** The first inspection waits, because a new leader has more urgent work. */
const FIRST_MS = 2_000;
const INTERVAL_MS = 10_000;

/** Bootstrap can add a pool at any time. */
const WITHOUT_POOL_MS = 60_000;

/** Updates `observed.pool` until the connection ends. */
export function watchPool(
  { clock, log }: Pick<LeaderContext, "clock" | "log">,
  link: MachineLink,
  observed: Pick<MachineController, "pool">,
): void {
  let isClosed = false;

  const onFailure = (error: unknown): PoolReport | undefined => {
    if (observed.pool || hasCode(error, "pool-unreadable")) {
      return { state: "unknown", error: describeError(error) };
    }

    // A machine that is merely slow must not be said to have a pool.
    log("info", `could not look for a pool: ${describeError(error)}`, { machine: link.inventory.machineId });
    return undefined;
  };

  const inspect = async (): Promise<void> => {
    const pool = await link.inspectPool().catch(onFailure);
    if (isClosed) return;

    observed.pool = pool;
    cancel = clock.after(pool ? INTERVAL_MS : WITHOUT_POOL_MS, inspect);
  };

  let cancel = clock.after(FIRST_MS, inspect);
  void link.closed.then(() => {
    isClosed = true;
    observed.pool = undefined;
    cancel();
  });
}

/** In /run, so that after a reboot no key works until a leader has granted it again. */
const accessDirectory = `${runDirectory}/replication`;

const digestOf = (text: string): string => hash("sha256", text).slice(0, 32);

/** Unit names may contain backslashes, which authorized_keys and the login shell would each interpret. */
const idOf = ({ unit }: Grant): string => digestOf(unit);

/** The files that the forced command of these grants needs. Without grants, it must still learn that all keys are revoked. */
export const accessFiles = (grants: readonly Grant[]): MachineFile[] => [
  ...(grants.length > 0 ? grantFiles(grants) : []),
  {
    path: `${accessDirectory}/keys`,
    text: grants.flatMap(({ keys }) => keys.map((key) => `${digestOf(key)}\n`)).join(""),
  },
];

const grantFiles = (grants: readonly Grant[]): MachineFile[] => [
  { path: `${accessDirectory}/replica.sh`, text: programText("replica") },
  {
    path: `${accessDirectory}/replica-access.sh`,
    text: shellScript("features/datasets/scripts/replica-access.sh"),
  },
  { path: `${accessDirectory}/btrfs-copy.sh`, text: btrfsScript() },
  ...grants.map((grant) => ({
    path: `${accessDirectory}/${idOf(grant)}.grant`,
    text: `${grant.paths.directory}\n${grant.paths.repository ?? ""}\n`,
  })),
];

/** Authorizes the keys of these grants, and revokes all other replication keys. */
export async function authorizeReplication(connection: Connection, grants: readonly Grant[]): Promise<void> {
  const lines = grants.flatMap((grant) => {
    const command = asRoot(connection.user, [
      "bash",
      `${accessDirectory}/replica-access.sh`,
      idOf(grant),
    ]).join(" ");

    return grant.keys.map(
      (key) =>
        `restrict,command="${command} \\"$SSH_ORIGINAL_COMMAND\\" ${digestOf(key)}" ${key} flotilla-replication`,
    );
  });

  await runScript(connection, {
    shell: "sh",
    text: withDurableWrites(shellScript("features/datasets/scripts/authorize-replication.sh")),
    isPiped: true,
    args: lines,
    asUser: true,
    failure: {
      code: "replication-keys",
      message: (stderr) => `cannot update authorized_keys: ${stderr.trim()}`,
    },
  });
}
