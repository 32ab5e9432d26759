// Bootstrap keeps a directory beside cluster.toml with the cluster's identity, its CA and the operator's keys. This
// file opens and locks that directory, and encrypts the private keys if there is a passphrase. The directory also
// records whether the cluster has been founded, so that it is never founded twice.

import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { z } from "zod";
import { countedClockPpm, unknownClockPpm } from "../core/lease/clock-error.ts";
import { syncPath, writeDurably } from "../util/durable-file.ts";
import { FlotillaError } from "../util/error.ts";
import { isSealed, sealKey, unsealKey } from "../util/private-key.ts";
import { readSettings } from "../util/text-file.ts";
import type { ClusterFile } from "./cluster-file.ts";

/** Whether the cluster was founded. `begun`: perhaps, but no member has started since. */
export type Founding = "none" | "begun" | "done";

/** What bootstrap saves about a cluster, with the operator's keys. These keys give full control of the cluster. */
export interface StateDirectory {
  readonly path: string;
  readonly cluster: string;
  founding(): Founding;
  setFounding(founding: Founding): void;
  /** Makes this the directory of a cluster that already exists. */
  adopt(cluster: string): void;
  /** Makes this the directory of a cluster that is yet to be founded, with the same keys. */
  renewClusterId(): void;
  /** The accepted host key of `address:port`. */
  hostKey(place: string): string | undefined;
  pinHostKey(place: string, hostKey: string): void;
  /** How far a member's clock may run from true time, as of the last visit. */
  clockPpm(member: string): number;
  noteClock(member: string, ppm: number): void;
  read(name: string): string | undefined;
  write(name: string, text: string): void;
  remove(name: string): void;
  unlock(): void;
}

const schema = z.object({
  format: z.literal(1),
  name: z.string(),
  cluster: z.uuid(),
  founding: z.enum(["none", "begun", "done"]),
  hostKeys: z.record(z.string(), z.string()),
  clocksPpm: z.record(z.string(), z.number()).default({}),
  /** Whether each member had a good clock. Only old state files have it. */
  boundedClocks: z.record(z.string(), z.boolean()),
});

const stateName = "state.json";
const lockName = "lock";
const ignoreName = ".gitignore";

/** `NAME.flotilla` beside cluster.toml. */
export const defaultStateDirectory = (clusterFile: string, { name }: ClusterFile): string =>
  join(dirname(resolve(clusterFile)), `${name}.flotilla`);

/**
 * Opens the state directory, and locks it for this process. The directory is created when something is first saved, and never with
 * `isDry`. Throws "state-invalid" and "state-locked".
 */
export function openStateDirectory(given: string, name: string, isDry: boolean): StateDirectory {
  // Absolute, because the printed paths are used in other directories.
  const path = resolve(given);
  const state = readState(path, name) ?? newState(name);
  const files = new Map<string, string | undefined>();
  let isLocked = false;

  const lock = () => {
    if (isDry || isLocked) return;

    if (mkdirSync(path, { recursive: true, mode: 0o700 })) syncPath(dirname(path));

    // Keeps the keys out of git if cluster.toml is in a repository.
    if (!existsSync(join(path, ignoreName))) writeDurably(join(path, ignoreName), "*\n");
    takeLock(path);
    isLocked = true;
  };

  const write = (file: string, text: string) => {
    files.set(file, text);
    if (isDry) return;

    lock();
    writeDurably(join(path, file), text);
  };

  const set = <Key extends string, Value>(part: Record<Key, Value>, key: Key, value: Value) => {
    if (part[key] === value) return;
    part[key] = value;
    write(stateName, `${JSON.stringify(state, null, 2)}\n`);
  };

  if (existsSync(path)) lock();
  return {
    path,
    get cluster() {
      return state.cluster;
    },
    adopt: (cluster) => {
      // One write, so that an interruption cannot leave the id of a running cluster that may be founded again.
      state.cluster = cluster;
      set(state, "founding", "done");
    },
    renewClusterId: () => {
      state.founding = "none";
      set(state, "cluster", randomUUID() as string);
    },
    founding: () => state.founding,
    setFounding: (founding) => set(state, "founding", founding),
    hostKey: (place) => state.hostKeys[place],
    pinHostKey: (place, hostKey) => set(state.hostKeys, place, hostKey),
    clockPpm: (member) =>
      state.clocksPpm[member] ?? (state.boundedClocks[member] ? countedClockPpm(1_000) : unknownClockPpm),
    noteClock: (member, ppm) => set(state.clocksPpm, member, ppm),
    read: (file) => (files.has(file) ? files.get(file) : readIfThere(join(path, file))),
    write,
    remove: (file) => {
      files.set(file, undefined);
      if (isDry || !existsSync(join(path, file))) return;

      rmSync(join(path, file));
      syncPath(path);
    },
    unlock: () => {
      if (isLocked) rmSync(join(path, lockName), { force: true });
      isLocked = false;
    },
  };
}

const newState = (name: string): z.infer<typeof schema> => ({
  format: 1,
  name,
  cluster: randomUUID(),
  founding: "none",
  hostKeys: {},
  clocksPpm: {},
  boundedClocks: {},
});

function readState(path: string, name: string): z.infer<typeof schema> | undefined {
  const at = join(path, stateName);
  const text = readIfThere(at);
  if (text === undefined) return undefined;

  try {
    const state = schema.parse(JSON.parse(text));
    if (state.name === name) return state;
  } catch (cause) {
    throw new FlotillaError("state-invalid", "cannot read the bootstrap state", { at, cause });
  }

  throw new FlotillaError("state-invalid", `${basename(path)} does not belong to cluster ${name}`, {
    at,
    hint: "a cluster cannot be renamed; use a separate --state-dir for each cluster",
  });
}

/** Locks the directory, because two runs at once could both find no cluster and found one. */
function takeLock(path: string): void {
  const at = join(path, lockName);
  const holder = Number(readIfThere(at) ?? 0);
  if (holder > 0 && holder !== process.pid && isAlive(holder)) {
    throw new FlotillaError("state-locked", `process ${holder} is already bootstrapping this cluster`, {
      at,
      hint: "wait for that process to finish",
    });
  }

  // A lock is empty for an instant while it is taken, and for good if the power failed at that instant.
  const ageMs = Date.now() - (statSync(at, { throwIfNoEntry: false })?.mtimeMs ?? Date.now());
  if (holder > 0 || ageMs > 5_000) rmSync(at, { force: true });

  try {
    writeFileSync(at, `${process.pid}\n`, { flag: "wx", mode: 0o600, flush: true });
  } catch (cause) {
    throw new FlotillaError("state-locked", "cannot lock the state directory", { at, cause });
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return error instanceof Error && "code" in error && error.code === "EPERM";
  }
}

function readIfThere(path: string): string | undefined {
  try {
    return readSettings(path);
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return undefined;
    throw new FlotillaError("state-invalid", "cannot read the file", { at: path, cause: error });
  }
}

/** Wraps a state directory so that its private keys are encrypted on the disk, including the present ones. */
export function withPassphrase(state: StateDirectory, passphrase: string | undefined): StateDirectory {
  if (passphrase === undefined) return state;

  const sealed: StateDirectory = {
    ...state,
    get cluster() {
      return state.cluster;
    },
    read: (name) => {
      const text = state.read(name);
      return text !== undefined && isSealed(text)
        ? unsealKey(text, passphrase, join(state.path, name))
        : text;
    },
    write: (name, text) => state.write(name, isKey(name) ? sealKey(text, passphrase) : text),
  };

  for (const name of keysIn(state)) {
    const key = state.read(name) ?? "";
    if (!isSealed(key)) sealed.write(name, key);
  }

  return sealed;
}

/** Names of the private keys in a state directory, which may not exist yet. */
export function keysIn({ path, read }: Pick<StateDirectory, "path" | "read">): string[] {
  // The directory is created when something is first saved.
  return read("state.json") === undefined ? [] : readdirSync(path).filter(isKey);
}

const isKey = (name: string): boolean => name.endsWith(".key");
