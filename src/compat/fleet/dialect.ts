import type { Explained } from "../../api/server/explain.ts";
import { Reply } from "../../api/server/reply.ts";
import { lockDialect, lockPaths } from "../../features/maintenance/routes/fleet-lock.ts";
import { version } from "../../util/version.ts";

/** Paths of fleet's API. The second is its older name. */
export const fleetPrefixes = ["/fleet/v1", "/v1-alpha"] as const;

/** The format of errors under a path prefix, and the Server header there. */
export interface Dialect {
  readonly server: string;
  reply(explained: Explained): Reply;
}

export const fleetJson = (
  status: number,
  value: unknown,
  headers: Readonly<Record<string, string>> = {},
): Reply => new Reply(status, JSON.stringify(value), { "Content-Type": "application/json", ...headers });

/** fleet's errors have a number and a message. */
export const fleetDialect: Dialect = {
  server: `fleetd/v1.0.0 flotillad/${version}`,
  reply: ({ status, error: { message, hint }, headers }) => {
    const text = hint === undefined ? message : `${message} (${hint})`;
    return fleetJson(status, { error: { code: status, message: text } }, headers);
  },
};

/** The dialect of a path that has one of its own. */
export const dialectOf = (path: string, own: Dialect): Dialect =>
  isFleets(path) ? fleetDialect : lockPaths.some((lock) => lock === path) ? { ...own, ...lockDialect } : own;

export const isFleets = (path: string): boolean =>
  fleetPrefixes.some((prefix) => path === prefix || path.startsWith(`${prefix}/`));
