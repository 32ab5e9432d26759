// Runs the scripts of this directory on a machine. Before the cluster installs an adopted unit or any of its group, the
// package's own unit has to be stopped there: otherwise a restore unit could copy files that are still being written.

import pLimit from "p-limit";
import { filesDirectory, runDirectory, unitDirectory } from "../../../core/lease/paths.ts";
import type { BindOperation } from "../../../core/machine/link.ts";
import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import { isPackaged } from "../../../core/unit/packaged.ts";
import { shellScript, withDurableWrites } from "../../../util/shell-script.ts";
import { isAdopted } from "../decisions.ts";

const common = (): string =>
  shellScript("features/adoption/scripts/common.sh", {
    UNIT_DIRECTORY: unitDirectory,
    FILES_DIRECTORY: filesDirectory,
    RUN_DIRECTORY: runDirectory,
  });

/** The functions with which a script turns units of the cluster into units of the machine. */
export const keepingScript = (): string => common() + shellScript("features/adoption/scripts/keep.sh");

export const readScript = (): string => common() + shellScript("features/adoption/scripts/read.sh");

export const blockScript = (): string => common() + shellScript("features/adoption/scripts/block.sh");

export const handBackScript = (): string =>
  shellScript("features/datasets/scripts/marker.sh") +
  shellScript("features/datasets/scripts/layout.sh") +
  keepingScript() +
  shellScript("features/adoption/scripts/hand-back.sh");

/** The time that a service has to stop or start, or that its data may take to be copied. */
export const HAND_OVER_MS = 3_600_000;

async function linesOf(
  connection: Connection,
  text: string,
  args: readonly string[],
  limitMs: number,
): Promise<string[]> {
  const { stdout } = await runScript(connection, {
    shell: "bash",
    text: withDurableWrites(text),
    name: "flotilla-adoption",
    args,
    limitMs,
    failure: { code: "adoption-failed" },
  });

  return stdout.split("\n").filter(Boolean);
}

/** What the packages of a machine provide under one name. */
export interface PackagedCopy {
  name: string;
  /** The unit's real name, if this one is an alias. Such a copy has no text. */
  aliasOf?: string;
  text: string;
  package: string;
  isRunning: boolean;
  isEnabled: boolean;
  /** Those of packages and of the administrator, in the order of rising priority. */
  dropIns: { path: string; text: string }[];
  /** The checksums of the package's configuration in /etc, by path. */
  settings: Record<string, string>;
  /** The units that it starts as a socket or timer, and those in use that start it. */
  companions: string[];
}

export async function readPackagedUnits(
  connection: Connection,
  names: readonly string[],
): Promise<PackagedCopy[]> {
  const lines = await linesOf(connection, readScript(), names, 20_000);
  const decode = (base64 = ""): string => Buffer.from(base64, "base64").toString();

  return names.flatMap((name) => {
    const own = lines.map((line) => line.split(" ")).filter(([unit]) => unit === name);
    const all = (key: string): string[][] =>
      own.filter((words) => words[1] === key).map((words) => words.slice(2));
    const first = (key: string): string | undefined => all(key)[0]?.[0];
    const aliasOf = first("alias");
    if (own.length === 0) return [];

    return {
      name,
      ...(aliasOf && { aliasOf }),
      text: decode(first("text")),
      package: first("package") ?? "",
      isRunning: all("running").length > 0,
      isEnabled: all("enabled").length > 0,
      dropIns: all("drop-in").map((words) => ({
        path: words.slice(0, -1).join(" "),
        text: decode(words.at(-1)),
      })),
      settings: Object.fromEntries(all("setting").map(([sum = "", ...path]) => [path.join(" "), sum])),
      companions: all("companion").flat(),
    };
  });
}

const handBack = (connection: Connection, args: readonly string[]): Promise<string[]> =>
  linesOf(connection, handBackScript(), args, HAND_OVER_MS);

function operations(bind: BindOperation) {
  /** The units that have been blocked over this connection. */
  let blocked: readonly string[] = [];

  const isDone = (verb: "add" | "only", names: readonly string[]): boolean =>
    verb === "add" && names.every((name) => blocked.includes(name));

  /** Runs block.sh, and resolves with the units that it has stopped. */
  const block = async (connection: Connection, verb: "add" | "only", names: readonly string[]) => {
    if (isDone(verb, names)) return [];

    blocked = verb === "add" ? blocked : blocked.filter((name) => names.includes(name));
    const stopped = await linesOf(connection, blockScript(), [verb, ...names], HAND_OVER_MS);
    blocked = [...new Set([...blocked, ...names])];
    return stopped;
  };

  // A list of units to block that is still on its way must not reach the machine after one of them was handed back.
  const inTurn = pLimit(1);
  const blockInTurn = bind(block, inTurn);
  return {
    readPackagedUnits: bind(readPackagedUnits, 1),
    handBack: bind(handBack, inTurn),
    // A failover must not wait until an unrelated service has stopped.
    blockPackagedUnits: async (verb: "add" | "only", names: readonly string[]): Promise<string[]> =>
      isDone(verb, names) ? [] : blockInTurn(verb, names),
  };
}

declare module "../../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  extendUnit: ({ catalog }, { name }) => {
    const unit = catalog.get(name);
    if (!unit || !isPackaged(unit)) return {};

    // A socket cannot begin to listen while its service runs. An upgrade restarts it, and a failover may start both.
    const sockets = [...catalog.wanters(name)].filter(
      (other) => other.endsWith(".socket") && catalog.get(other)?.triggers.includes(name),
    );
    return { additions: sockets.flatMap((socket) => [`PartOf=${socket}`, `Wants=${socket}`]) };
  },
  beforeInstallation: async ({ context: { view }, link }, unit) => {
    const adopted = view.catalog.group(unit).filter((name) => isAdopted(view, name));
    if (adopted.length > 0) await link.blockPackagedUnits("add", adopted);
  },
};
