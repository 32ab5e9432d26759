import { type ApplyContext, done, refused, request } from "./command.ts";
import type { Answer } from "./state.ts";

/** The roles of API callers, from the least to the most privileged. */
export const roles = ["read", "reboot", "operate", "admin"] as const;
export type Role = (typeof roles)[number];
/** Each role includes those before it, except `reboot`: its token is on every machine, and updaters write it to their logs. */
export const includes = (role: Role, wanted: Role): boolean =>
  role === "reboot" ? wanted === "reboot" : roles.indexOf(role) >= roles.indexOf(wanted);

/** What the cluster stores of a bearer token: enough to check its secret, not enough to use it. */
export interface TokenRecord {
  readonly name: string;
  readonly role: Role;
  /** SHA-256 of the secret, 64 hexadecimal digits. A secret is random and long, so a slow hash is not needed. */
  readonly sha256: string;
  /** Milliseconds since the epoch. */
  readonly createdAt: number;
  /** Milliseconds since the epoch; null: it does not expire. */
  readonly expiresAt: number | null;
}

/** Bounded, because each request is compared with all of them. */
const TOKENS_MAX = 256;

/**
 * The expired tokens to revoke before another token is created. Those of `flotillactl ui` always go. Others stay until their place
 * is needed, so that their users are told that they have expired.
 */
export const tokensToDrop = (tokens: ReadonlyMap<string, TokenRecord>, nowMs: number): string[] =>
  [...tokens.values()]
    .filter(({ expiresAt }) => expiresAt !== null && expiresAt <= nowMs)
    .map(({ name }) => name)
    .filter((name) => tokens.size >= TOKENS_MAX || /^ui-[0-9a-f]{8}$/.test(name));

export const tokenCommands = {
  "create-token": request(createToken, { format: ({ token }) => token.role === "reboot" && 6 }),
  "revoke-token": request(revokeToken),
};

function createToken(ctx: ApplyContext, { token }: { token: Omit<TokenRecord, "createdAt"> }): Answer {
  const { tokens } = ctx.state;
  if (tokens.has(token.name)) return refused("token-exists", `token ${token.name} already exists`);
  if (tokens.size >= TOKENS_MAX)
    return refused("too-many-tokens", `the limit of ${TOKENS_MAX} tokens is reached`);
  tokens.set(token.name, { ...token, createdAt: ctx.at });
  ctx.tell({ kind: "token-created", name: token.name, role: token.role });
  return done();
}

function revokeToken(ctx: ApplyContext, { name }: { name: string }): Answer {
  if (!ctx.state.tokens.delete(name)) return refused("token-not-found", `no such token: ${name}`);
  ctx.tell({ kind: "token-revoked", name });
  return done();
}
