import { on } from "node:events";
import type { Socket } from "node:net";
import { openPostgresql, queryPostgresql } from "../demo/postgresql.ts";
import { askNumber, openRedis } from "../demo/redis.ts";

/** Sends a command, and returns the last line of an answer of `lines` lines. */
async function askText(socket: Socket, command: string, lines: number) {
  const chunks = on(socket, "data", { close: ["close"] });
  socket.write(`${command}\r\n`);

  let answer = "";
  for await (const [chunk] of chunks) {
    answer += chunk;
    if (answer.startsWith("-")) throw new Error(`the server answers ${answer.trim()}`);

    const parts = answer.split("\r\n");
    if (parts.length > lines) return parts[lines - 1]!;
  }

  throw new Error("the server has closed the connection");
}

// A database that was wrongly initialised again must accept writes, so that the result is a loss and not an outage.
const TABLE = "CREATE TABLE IF NOT EXISTS acks (id int)";

export const SQLITE_PORT = 7000;
export const STAGING_PORT = 7001;

/** The check reads the whole database. */
const CHECK_TIMEOUT_MS = 30_000;

/** How clients use each database. A harmless setting carries the version of the unit definition. */
export const engines = {
  redis: {
    process: "redis-server",
    user: "redis",
    workingDirectory: "",
    versionArgument: "--slowlog-max-len ",
    open: (host: string) => openRedis(host),
    write: (socket: Socket, id: number) => askNumber(socket, `APPEND acks ${id},`),
    ids: (socket: Socket) => askText(socket, "GETRANGE acks 0 -1", 2),
    version: (socket: Socket) => askText(socket, "CONFIG GET slowlog-max-len", 5),
  },
  postgresql: {
    process: "postgres",
    user: "postgres",
    workingDirectory: "/pgdata",
    versionArgument: "-c soak.version=",
    open: (host: string) => openPostgresql(host, "postgres"),
    write: (socket: Socket, id: number) =>
      queryPostgresql(socket, `${TABLE}; INSERT INTO acks VALUES (${id}) RETURNING id`),
    ids: (socket: Socket) => queryPostgresql(socket, "SELECT string_agg(id::text, ',') FROM acks"),
    version: (socket: Socket) => queryPostgresql(socket, "SHOW soak.version"),
  },
  sqlite: {
    process: "soak-sqlite",
    user: "soak-sqlite",
    workingDirectory: "",
    open: (host: string, port = SQLITE_PORT) => openRedis(host, port),
    write: (socket: Socket, id: number) => askNumber(socket, `WRITE ${id}`),
    ids: (socket: Socket) => askText(socket, "IDS", 1),
    version: (socket: Socket) => askText(socket, "VERSION", 1),
    integrity: (socket: Socket) => askText(socket.setTimeout(CHECK_TIMEOUT_MS), "CHECK", 1),
  },
};
