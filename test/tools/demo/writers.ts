import { readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";

/** A process of the store that has the data directory as its working directory: all of them change into it. */
interface Writer {
  readonly pid: number;
  readonly parent: number;
  /** When it started, in clock ticks of the kernel that all machines of a rig share. */
  readonly startedTicks: number;
}

/** Whether a process, by its pid on the host, writes to the data. */
export type IsWriter = (pid: number) => boolean;

const TICK_MS = 10;

/** Data in one directory of the host. */
function worksIn(directory: string): IsWriter {
  return (pid) => {
    const target = identity(directory);
    return target !== undefined && identity(`/proc/${pid}/cwd`) === target;
  };
}

/** Data that each of these machines mounts at `path` from a device of its own. */
export function worksOn(machineIds: readonly string[], path: string): IsWriter {
  return (pid) =>
    attempt(() => readlinkSync(`/proc/${pid}/cwd`)) === path &&
    machineIds.includes(
      attempt(() => readFileSync(`/proc/${pid}/root/etc/machine-id`, "utf8"))?.trim() ?? "",
    );
}

export interface WriterWatch {
  look(): void;
  /** Writers that were seen, each once: a watch that sees none proves nothing. */
  seen(): number;
  overlaps(): number;
}

/** redis, with its data in a directory of the host. */
export const createWriterWatch = (directory: string): WriterWatch =>
  watchWriters("redis-server", worksIn(directory));

/**
 * Looks through the host's kernel, which all machines of a rig share and no partition hides, for processes that write to the
 * data. Two of them at one moment are two writers.
 */
export function watchWriters(program: string, isWriter: IsWriter): WriterWatch {
  const lastSeenTicks = new Map<string, number>();
  const overlaps = new Set<string>();
  /** What a server has started works for it, also when the server itself has just ended. */
  const servers = new Map<string, Writer>();
  const processes = findProcesses(program);

  const look = (): void => {
    const now = Math.floor(uptimeMs() / TICK_MS);
    const found = processes(now).filter(({ pid }) => isWriter(pid));
    for (const writer of found) {
      const own = nameOf(writer);
      const server = servers.get(own) ?? found.find(({ pid }) => pid === writer.parent) ?? writer;
      servers.set(own, server);
      const { startedTicks } = server;
      const name = nameOf(server);
      // It began before the last sight of another one: both were there at once, even if no look saw them together.
      for (const [other, seen] of lastSeenTicks)
        if (other !== name && seen > startedTicks) overlaps.add([other, name].sort().join(" "));
      lastSeenTicks.set(name, now);
    }
  };
  return { look, seen: () => lastSeenTicks.size, overlaps: () => overlaps.size };
}

const nameOf = ({ pid, startedTicks }: Writer): string => `${pid}:${startedTicks}`;

/** A process that has run another program for so long is unlikely to become a writer, and is read less often. */
const SETTLED_TICKS = 5_000 / TICK_MS;
const REREAD_TICKS = 500 / TICK_MS;

/** Reading every process at every look would take half a core. */
function findProcesses(program: string): (nowTicks: number) => Writer[] {
  const rereadAt = new Map<string, number>();
  return (nowTicks) =>
    readdirSync("/proc").flatMap((name) => {
      if (!/^\d+$/.test(name) || (rereadAt.get(name) ?? 0) > nowTicks) return [];
      const stat = attempt(() => readFileSync(`/proc/${name}/stat`, "utf8"));
      if (stat === undefined) return [];
      const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
      const found = { pid: Number(name), parent: Number(fields[1]), startedTicks: Number(fields[19]) };
      if (stat.includes(`(${program})`)) return fields[0] === "Z" ? [] : [found];
      if (nowTicks - found.startedTicks > SETTLED_TICKS) rereadAt.set(name, nowTicks + REREAD_TICKS);
      return [];
    });
}

/** Undefined: the process has ended meanwhile, or what is looked at is not there. */
function attempt<T>(look: () => T): T | undefined {
  try {
    return look();
  } catch {
    return undefined;
  }
}

const identity = (path: string): string | undefined =>
  attempt(() => {
    const { dev, ino } = statSync(path);
    return `${dev}:${ino}`;
  });

const uptimeMs = (): number => Number(readFileSync("/proc/uptime", "utf8").split(" ")[0]) * 1000;
