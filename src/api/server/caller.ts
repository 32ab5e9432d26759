// Decides who has sent an API request, and with which role, from its token or else from the way that it came in. It
// also limits the rate of each client's requests. server.ts calls it before any route runs.

import { createHash, timingSafeEqual } from "node:crypto";
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { includes, type Role, roles, type TokenRecord } from "../../core/cluster/credentials.ts";
import type { Clock } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import { Refusal } from "./explain.ts";

/** The sender of a request, and what it may do. */
export interface Caller {
  /** Shown in messages. Requests are counted under it. */
  readonly name: string;
  readonly role: Role;
  /**
   * Whether the rate limit counts its requests. Those over the unix socket are not counted, nor those that another member has
   * counted.
   */
  readonly isCounted: boolean;
  /** An anonymous local caller. It may read, but does not see the secrets of units. */
  readonly isAnybody?: true;
}

/**
 * How a connection came in: over the unix socket, in the clear on 127.0.0.1, or over TLS, with a certificate of the cluster or
 * without one (`anybody`).
 */
export type Entrance = "socket" | "loopback" | "certificate" | "anybody";

/** Header of a request that a member forwards to the leader: the sender's role, or `anybody`. */
export const forwardedHeader = "flotilla-forwarded";

/**
 * Finds the sender of a request and its role. A token decides first, and never gives more than its own role, whatever the
 * connection. Without a token, the connection decides. The unix socket makes an admin, because its file mode says who may open
 * it. On 127.0.0.1 everybody may read. A certificate of the cluster makes an admin, unless a member forwards the request of
 * another sender.
 * Throws "unauthenticated", "token-unknown", "token-expired".
 */
export function callerOf(
  { headers, socket }: Pick<IncomingMessage, "headers" | "socket">,
  entrance: Entrance,
  tokens: Iterable<TokenRecord>,
  nowMs: number,
): Caller {
  const forwarded = entrance === "certificate" ? headers[forwardedHeader] : undefined;
  const isCounted = forwarded === undefined;
  if (headers.authorization !== undefined) {
    const { name, role } = tokenOf(headers.authorization, tokens, nowMs);
    return { name: `token ${name}`, role, isCounted: isCounted && entrance !== "socket" };
  }

  switch (entrance) {
    case "socket":
      return { name: "the local socket client", role: "admin", isCounted: false };
    case "loopback":
      expectLocalName(headers.host);
      return { name: "an anonymous local client", role: "read", isCounted, isAnybody: true };
    case "certificate":
      return {
        name: `the client certificate from ${socket.remoteAddress}`,
        isCounted,
        ...(forwarded === "anybody"
          ? { role: "read", isAnybody: true }
          : { role: roles.find((role) => role === forwarded) ?? "admin" }),
      };
    case "anybody":
      throw unauthenticated(
        "unauthenticated",
        "the request has no cluster certificate and no token",
        hintForDate(socket, nowMs),
      );
  }
}

/** A member that has booted with a wrong clock refuses every certificate, and a token would not help. */
function hintForDate(socket: Socket, nowMs: number): string | undefined {
  const refusal = String((socket as Partial<TLSSocket>).authorizationError);
  if (!["CERT_NOT_YET_VALID", "CERT_HAS_EXPIRED"].includes(refusal)) return undefined;

  const date = new Date(nowMs).toISOString();
  return `the certificate is not valid at the member's date, ${date}; correct that clock if it is wrong, and otherwise run flotillactl bootstrap`;
}

/** Stops DNS rebinding: the scripts of a web page could read the API if the page's host name led to 127.0.0.1. */
function expectLocalName(host: string | undefined): void {
  if (/^(localhost|127(\.\d+){3}|\[::1\])(:\d+)?$/i.test(host ?? "")) return;

  throw unauthenticated(
    "unauthenticated",
    `the Host header is ${host ?? "missing"}, but must be localhost or 127.0.0.1`,
  );
}

/** The password of Basic counts too: some clients, as Zincati, can only be told a secret within a URL. */
function secretOf(header: string): string | undefined {
  const [, scheme, value = ""] = /^(Bearer|Basic) +(\S+)$/i.exec(header) ?? [];
  if (scheme?.toLowerCase() !== "basic") return scheme && value;

  return Buffer.from(value, "base64")
    .toString("utf8")
    .replace(/^[^:]*:/, "");
}

function tokenOf(header: string, tokens: Iterable<TokenRecord>, nowMs: number): TokenRecord {
  const secret = secretOf(header);
  if (secret === undefined) {
    throw unauthenticated("token-unknown", "the Authorization header must have the form `Bearer SECRET`");
  }

  const hash = createHash("sha256").update(secret).digest();

  // Compares every token in constant time, so that the duration reveals nothing about any of them.
  let found: TokenRecord | undefined;
  for (const token of tokens) if (timingSafeEqual(hash, Buffer.from(token.sha256, "hex"))) found = token;
  if (!found) throw unauthenticated("token-unknown", "no such token");
  if (found.expiresAt !== null && found.expiresAt <= nowMs) {
    throw unauthenticated("token-expired", `token ${found.name} has expired`);
  }

  return found;
}

const unauthenticated = (code: string, message: string, hint?: string): Refusal =>
  new Refusal(code, message, hint ?? "create a token: flotillactl token create NAME --role ROLE", {
    "WWW-Authenticate": 'Bearer realm="flotilla"',
  });

/** The value of `forwardedHeader` for this caller. */
export const forwardedRoleOf = ({ role, isAnybody }: Caller): string => (isAnybody ? "anybody" : role);

/** Throws "forbidden". */
export function expectRole(caller: Caller, wanted: Role): void {
  if (includes(caller.role, wanted)) return;

  throw new FlotillaError(
    "forbidden",
    `permission denied: ${caller.name} has role ${caller.role}; role ${wanted} is required`,
  );
}

/** Most clients that are remembered. The client that has been silent longest is forgotten first. */
const CLIENTS_MAX = 10_000;

/** Counts a client's request. Throws "rate-limited" when it sends too many. */
export type Rate = (client: string) => void;

/** A token bucket for each client: it gains `perSecond` requests a second, and holds those of two seconds. */
export function createRate(clock: Pick<Clock, "now">, perSecond: number): Rate {
  const full = 2 * perSecond;
  const buckets = new Map<string, { readonly left: number; readonly atMs: number }>();
  return (client) => {
    const nowMs = clock.now();
    const { left, atMs } = buckets.get(client) ?? { left: full, atMs: nowMs };
    const allowed = Math.min(full, left + ((nowMs - atMs) / 1000) * perSecond);
    buckets.delete(client); // A map keeps the order of insertion: the last is the newest.
    buckets.set(client, { left: allowed < 1 ? allowed : allowed - 1, atMs: nowMs });

    for (const longestSilent of buckets.keys()) {
      if (buckets.size <= CLIENTS_MAX) break;
      buckets.delete(longestSilent);
    }

    if (allowed >= 1) return;

    const seconds = Math.ceil((1 - allowed) / perSecond);
    throw new Refusal(
      "rate-limited",
      `rate limit of ${perSecond} requests per second exceeded`,
      `retry in ${seconds} s`,
      {
        "Retry-After": String(seconds),
      },
    );
  };
}
