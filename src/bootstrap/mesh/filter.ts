// WireGuard follows a key to any address, so a booted snapshot would take its original's place (lease.md, rule 33). The filter
// prevents that. It consists of XFRM policies, which survive a flush of the firewall and need no further package.

import { isIPv6 } from "node:net";

/** The priorities identify these policies, and rank them below those of IPsec. */
export const PEER_PRIORITY = 2_000_007_400;
export const BLOCK_PRIORITY = PEER_PRIORITY + 1;

/** Tells the mesh's own packets from those that the machine routes for a peer. */
export const PACKET_MARK = 7400;

/** The lines for the mesh's unit. Their failure does not keep the machine out of the mesh. */
export function formatFilter(port: number, own: string, peers: readonly string[]): string {
  const sources = peers.filter((source) => source !== own).sort();
  const everyone = ["0.0.0.0/0", ...(sources.some(isIPv6) ? ["::/0"] : [])];

  const policies = [
    ...sources.flatMap((source) => [
      // A copy behind its original's NAT gets another source port.
      `src ${source} proto udp sport ${port} dport ${port} dir in priority ${PEER_PRIORITY}`,
      // The others would admit a copy that has inherited a peer's address, so it must not send.
      `src ${source} proto udp sport ${port} dir out mark ${PACKET_MARK} action block priority ${PEER_PRIORITY}`,
    ]),
    ...everyone.map(
      (all) => `src ${all} proto udp dport ${port} dir in action block priority ${BLOCK_PRIORITY}`,
    ),
  ];

  return [
    ...policies.map((policy) => `ExecStartPre=-ip xfrm policy update ${policy}\n`),
    ...[BLOCK_PRIORITY, PEER_PRIORITY].map(
      (one) => `ExecStopPost=-ip xfrm policy deleteall priority ${one}\n`,
    ),
  ].join("");
}
