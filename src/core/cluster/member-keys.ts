import { type ApplyContext, decision, done, request } from "./command.ts";
import type { Answer, ClusterState } from "./state.ts";

/** What identifies a member to other members and to machines. Null: it has none, or does not say. */
export interface MemberKeys {
  /** SHA-256 of its certificate, as `AB:CD:...`. */
  readonly certificate: string | null;
  /** `ssh-ed25519 AAAA...` */
  readonly sshKey: string | null;
}

/** Keys from before the last rotations may still be accepted somewhere. */
const KEPT_MAX = 8;
/** How many removed members are remembered. */
const REVOKED_MAX = 100;

const isSame = (one: MemberKeys, other: MemberKeys): boolean =>
  one.certificate === other.certificate && one.sshKey === other.sshKey;

export const memberKeyCommands = {
  "member-keys": decision(noteKeys, { format: 5 }),
  "revoke-member": request(revokeMember, { format: 5 }),
};

/** A member has shown these keys. */
function noteKeys(ctx: ApplyContext, { member, keys }: { member: string; keys: MemberKeys }): Answer {
  const { memberKeys } = ctx.state;
  const others = (memberKeys.get(member) ?? []).filter((known) => !isSame(known, keys));
  memberKeys.set(member, [...others, keys].slice(-KEPT_MAX));
  return done();
}

/** From now on the member's keys open nothing. */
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
