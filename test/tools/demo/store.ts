import type { Socket } from "node:net";
import { doInMariadb, openMariadb } from "./mariadb.ts";
import { countInPostgresql, openPostgresql } from "./postgresql.ts";
import { askNumber, openRedis } from "./redis.ts";

/** A service that counts visits: each answer is one more than the last, and on its disk before it is given. */
export interface Store {
  readonly port: number;
  /** The name of its process, as /proc shows it. */
  readonly process: string;
  open(host: string): Promise<Socket>;
  visit(socket: Socket): Promise<number>;
}

export const stores = {
  redis: {
    port: 6379,
    process: "redis-server",
    open: openRedis,
    visit: (socket) => askNumber(socket, "INCR visits"),
  },
  mariadb: {
    port: 3306,
    process: "mariadbd",
    open: openMariadb,
    visit: (socket) => doInMariadb(socket, "UPDATE story.visits SET seen = LAST_INSERT_ID(seen + 1)"),
  },
  postgresql: {
    port: 5432,
    process: "postgres",
    open: openPostgresql,
    visit: countInPostgresql,
  },
} as const satisfies Readonly<Record<string, Store>>;
