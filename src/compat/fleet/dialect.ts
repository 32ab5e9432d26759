import type { Dialect } from "../../api/hooks.ts";
import { Reply } from "../../api/server/route.ts";
import { version } from "../../util/version.ts";

/** Paths of fleet's API. The second is its older name. */
export const fleetPrefixes = ["/fleet/v1", "/v1-alpha"] as const;

export const fleetJson = (
  status: number,
  value: unknown,
  headers: Readonly<Record<string, string>> = {},
): Reply => new Reply(status, JSON.stringify(value), { "Content-Type": "application/json", ...headers });

/** fleet's errors have a number and a message. */
export const fleetDialect: Dialect = {
  covers: (path) => fleetPrefixes.some((prefix) => path === prefix || path.startsWith(`${prefix}/`)),
  tag: "fleet",
  errorSchema: {
    type: "object",
    properties: {
      error: {
        type: "object",
        properties: { code: { type: "integer" }, message: { type: "string" } },
        required: ["code", "message"],
      },
    },
  },
  server: `fleetd/v1.0.0 flotillad/${version}`,
  reply: ({ status, error: { message, hint }, headers }) => {
    const text = hint === undefined ? message : `${message} (${hint})`;
    return fleetJson(status, { error: { code: status, message: text } }, headers);
  },
};
