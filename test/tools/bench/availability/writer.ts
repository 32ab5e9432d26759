// A client that writes five numbered records a second, to whichever machine accepts them.
import { on, once } from "node:events";
import { connect, type Socket } from "node:net";
import { openPostgresql, queryPostgresql } from "../../demo/postgresql.ts";

export interface Protocol {
  /** Rejects unless this host accepts writes. */
  open(host: string): Promise<Socket>;
  /** Returns a text that changes whenever the server starts. */
  write(socket: Socket, id: number): Promise<string>;
  /** All records, separated by commas. */
  read(socket: Socket): Promise<string>;
}

const PERIOD_MS = 200;
const SILENCE_LIMIT_MS = 2_000;

/** A shorter pause between two acknowledgements is slowness, and no outage. */
const OUTAGE_MS_MIN = 1_000;

export function redis(port: number, password?: string): Protocol {
  async function ask(socket: Socket, command: string): Promise<string> {
    const chunks = on(socket, "data", { close: ["close"] });
    socket.write(`${password ? `AUTH ${password}\r\n` : ""}${command}\r\nPING\r\n`);

    let answer = "";
    for await (const [chunk] of chunks) {
      answer += chunk;
      if (/^-/m.test(answer)) break;
      if (answer.endsWith("+PONG\r\n")) return answer;
    }

    throw new Error(`Redis on port ${port}: ${answer || "no answer"}`);
  }

  return {
    open: async (host) => {
      const socket = connect({ host, port, noDelay: true });
      socket.setTimeout(SILENCE_LIMIT_MS, () => socket.destroy(new Error("Redis is silent")));
      await once(socket, "connect");
      return socket;
    },
    write: async (socket, id) =>
      /run_id:\w+/.exec(await ask(socket, `APPEND records ,${id},\r\nINFO server`))![0],
    read: (socket) => ask(socket, "GET records"),
  };
}

export const postgresql: Protocol = {
  open: async (host) => {
    const socket = await openPostgresql(host, "postgres");
    if ((await queryPostgresql(socket, "SELECT pg_is_in_recovery()")) === "f") return socket;

    socket.destroy();
    throw new Error(`${host} is a standby`);
  },
  write: (socket, id) =>
    queryPostgresql(socket, `INSERT INTO records VALUES (${id}) RETURNING pg_postmaster_start_time()`),
  read: (socket) => queryPostgresql(socket, "SELECT string_agg(id::text, ',') FROM records"),
};

/** The total length of the outages between these acknowledgements, as far as they lie after `sinceMs`. */
export function downtimeMs(times: readonly number[], sinceMs: number): number {
  let total = 0;
  for (const [index, time] of times.entries()) {
    const previous = times[index - 1] ?? time;
    if (time > sinceMs && time - previous >= OUTAGE_MS_MIN) total += time - Math.max(previous, sinceMs);
  }

  return total;
}

/** The longest time without an acknowledgement from `sinceMs` to `untilMs`. */
export function longestPauseMs(times: readonly number[], sinceMs: number, untilMs: number): number {
  const marks = [sinceMs, ...times.filter((time) => time > sinceMs), untilMs];
  return marks.reduce((longest, time, index) => Math.max(longest, time - (marks[index - 1] ?? time)), 0);
}

export interface Writer {
  /** The host that acknowledged the latest write. */
  host(): string | undefined;
  isWritingSince(ms: number): boolean;
  downtimeMs(sinceMs: number): number;
  longestPauseMs(sinceMs: number): number;
  /** Reads the data, and returns what has happened since the previous audit. */
  audit(): Promise<{ readonly restarts: number; readonly lost: number }>;
  stop(): void;
}

/** Like a connection pool, it opens another connection when all are waiting, so TCP's backoff does not count as downtime. */
export function startWriter(hosts: readonly string[], protocol: Protocol, periodMs = PERIOD_MS): Writer {
  const times: number[] = [];
  const acknowledged = new Set<number>();
  const servers = new Set<string>();
  let auditedServers = 1;
  let idle: Socket[] = [];
  let latest: { readonly host: string | undefined; readonly sentMs: number } | undefined;
  let lastId = 0;

  async function withSocket<T>(use: (socket: Socket) => Promise<T>): Promise<T> {
    idle = idle.filter(({ destroyed }) => !destroyed);

    const open = async (host: string): Promise<Socket> => {
      const opened = await protocol.open(host);
      return opened.on("error", () => opened.destroy());
    };

    const socket = idle.pop() ?? (await Promise.any(hosts.map(open)));
    const result = await use(socket);
    idle.push(socket);
    return result;
  }

  async function write(socket: Socket): Promise<void> {
    const id = ++lastId;
    const sentMs = Date.now();
    servers.add(await protocol.write(socket, id));
    acknowledged.add(id);
    times.push(Date.now());
    latest = { host: socket.remoteAddress, sentMs };
  }

  // A failed write shows as a missing acknowledgement.
  const timer = setInterval(() => withSocket(write).catch(() => {}), periodMs);
  return {
    host: () => latest?.host,
    isWritingSince: (ms) => (latest?.sentMs ?? 0) >= ms,
    downtimeMs: (sinceMs) => downtimeMs(times, sinceMs),
    longestPauseMs: (sinceMs) => longestPauseMs(times, sinceMs, Date.now()),
    audit: async () => {
      const expected = [...acknowledged];
      const present = new Set((await withSocket(protocol.read)).split(",").map(Number));
      const lost = expected.filter((id) => !present.has(id));
      for (const id of lost) acknowledged.delete(id);

      const restarts = servers.size - auditedServers;
      auditedServers = servers.size;
      return { restarts, lost: lost.length };
    },
    stop: () => clearInterval(timer),
  };
}
