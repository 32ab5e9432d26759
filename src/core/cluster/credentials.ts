// Credentials in the replicated state: the bearer tokens of the API, and the keys of members.

import { type ApplyContext, decision, done, refused, request } from "./command.ts";
import type { Answer, ClusterState } from "./state.ts";

/** The roles of API callers, from the least to the most privileged. */
export const roles = ["read", "reboot", "operate", "admin"] as const;
export type Role = (typeof roles)[number];

/** Each role includes those before it, except `reboot`: its token is on every machine, and updaters write it to their logs. */
export const includes = (role: Role, wanted: Role): boolean =>
  role === "reboot" ? wanted === "reboot" : roles.indexOf(role) >= roles.indexOf(wanted);

/** A bearer token as it is stored. The hash suffices to check the secret, but not to use it. */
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
 * The expired tokens to revoke before another token is created. Those of `flotillactl ui` are always revoked. Others are
 * kept until the limit is reached, so that their users are told that they have expired.
 */
export const tokensToDrop = (tokens: ReadonlyMap<string, TokenRecord>, nowMs: number): string[] =>
  [...tokens.values()]
    .filter(({ expiresAt }) => expiresAt !== null && expiresAt <= nowMs)
    .map(({ name }) => name)
    .filter((name) => tokens.size >= TOKENS_MAX || /^ui-[0-9a-f]{8}$/.test(name));

export const credentialCommands = {
  "create-token": request(createToken),
  "revoke-token": request(revokeToken),
  "member-keys": decision(noteKeys),
  "revoke-member": request(revokeMember),
};

function createToken(ctx: ApplyContext, { token }: { token: Omit<TokenRecord, "createdAt"> }): Answer {
  const { tokens } = ctx.state;
  if (tokens.has(token.name)) return refused("token-exists", `token ${token.name} already exists`);
  if (tokens.size >= TOKENS_MAX) {
    return refused("too-many-tokens", `the limit of ${TOKENS_MAX} tokens is reached`);
  }

  tokens.set(token.name, { ...token, createdAt: ctx.at });
  ctx.tell({ kind: "token-created", name: token.name, role: token.role });
  return done();
}

function revokeToken(ctx: ApplyContext, { name }: { name: string }): Answer {
  if (!ctx.state.tokens.delete(name)) return refused("token-not-found", `no such token: ${name}`);
  ctx.tell({ kind: "token-revoked", name });
  return done();
}

/** The keys that identify a member to other members and to machines. Null means absent or not reported. */
export interface MemberKeys {
  /** SHA-256 of its certificate, as `AB:CD:...`. */
  readonly certificate: string | null;
  /** `ssh-ed25519 AAAA...` */
  readonly sshKey: string | null;
}

/** Keys from before the last rotations may still be accepted somewhere. */
const KEPT_MAX = 8;

/** The number of removed members whose keys are kept as revoked. */
const REVOKED_MAX = 100;

const isSame = (one: MemberKeys, other: MemberKeys): boolean =>
  one.certificate === other.certificate && one.sshKey === other.sshKey;

/** Records the keys that a member has presented. */
function noteKeys(ctx: ApplyContext, { member, keys }: { member: string; keys: MemberKeys }): Answer {
  const { memberKeys } = ctx.state;
  const others = (memberKeys.get(member) ?? []).filter((known) => !isSame(known, keys));
  memberKeys.set(member, [...others, keys].slice(-KEPT_MAX));
  return done();
}

function revokeMember(ctx: ApplyContext, { member }: { member: string }): Answer {
  const { memberKeys, revokedKeys, machines } = ctx.state;
  const keys = memberKeys.get(member);
  if (!keys) return done();

  memberKeys.delete(member);
  revokedKeys.set(member, keys);

  for (const oldest of revokedKeys.keys()) {
    if (revokedKeys.size <= REVOKED_MAX) break;
    revokedKeys.delete(oldest);
  }

  // Each machine has to remove the SSH key.
  for (const id of machines.keys()) ctx.changes.machines.add(id);
  ctx.tell({ kind: "member-revoked", member });
  return done();
}

/** Whether the certificate belongs to a removed member. If its machine joins again, it has new keys. */
export const isRevoked = ({ revokedKeys }: ClusterState, certificate: string | undefined): boolean =>
  certificate !== undefined &&
  [...revokedKeys.values()].flat().some((keys) => keys.certificate === certificate);

/** SSH keys that no machine may accept. */
export const revokedSshKeys = ({ revokedKeys }: ClusterState): readonly string[] => [
  ...new Set([...revokedKeys.values()].flat().flatMap(({ sshKey }) => sshKey ?? [])),
];
