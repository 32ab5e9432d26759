import { readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";

/** A process of the store that has the data directory as its working directory: all of them change into it. */
interface Writer {
  readonly pid: number;
  readonly parent: number;
  /** When it started, in clock ticks of the kernel that all machines of a rig share. */
  readonly startedTicks: number;
}

/** A writer that no other writer has started. */
interface Server extends Writer {
  readonly machine: string;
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
 * data. Two of them at one moment are two writers, unless they descend from one server. `report` gets each such pair once.
 */
export function watchWriters(
  program: string,
  isWriter: IsWriter,
  report: (overlap: string) => void = console.error,
): WriterWatch {
  const lastSeenTicks = new Map<Server, number>();
  const overlaps = new Set<string>();

  /** What a server has started works for it, also when the server itself has just ended. */
  const servers = new Map<string, Server>();
  const processes = findProcesses(program);

  function serverOf(writer: Writer, running: readonly Writer[]): Server {
    const known = servers.get(nameOf(writer));
    if (known) return known;

    // A parent that is exiting has no working directory any more.
    const parent = running.find(
      (each) => each.pid === writer.parent && (servers.has(nameOf(each)) || isWriter(each.pid)),
    );

    const server = parent ? serverOf(parent, running) : { ...writer, machine: machineOf(writer) };
    servers.set(nameOf(writer), server);
    return server;
  }

  const look = (): void => {
    const now = Math.floor(uptimeMs() / TICK_MS);
    const running = processes(now);
    for (const writer of running.filter(({ pid }) => isWriter(pid))) {
      const server = serverOf(writer, running);

      // It began before the last sight of another one: both were there at once, even if no look saw them together.
      for (const [other, seen] of lastSeenTicks) {
        if (other === server || seen <= server.startedTicks) continue;

        const pair = [other, server]
          .map(({ pid, machine }) => `${pid} on ${machine}`)
          .sort()
          .join(" and ");
        if (!overlaps.has(pair)) report(`${program} processes ${pair} used the data`);
        overlaps.add(pair);
      }

      lastSeenTicks.set(server, now);
    }
  };

  return { look, seen: () => lastSeenTicks.size, overlaps: () => overlaps.size };
}

const nameOf = ({ pid, startedTicks }: Writer): string => `${pid}:${startedTicks}`;

const machineOf = ({ pid }: Writer): string =>
  attempt(() => readFileSync(`/proc/${pid}/root/etc/hostname`, "utf8").trim()) ?? "an unknown machine";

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
