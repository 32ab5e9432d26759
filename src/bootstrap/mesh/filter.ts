// WireGuard follows a key to any address, so a booted snapshot would take its original's place (lease.md, rule 33). The filter
// prevents that. It consists of XFRM policies, which survive a flush of the firewall and need no further package.
//
// A machine whose address has changed sends the same packets as a copy, so the filter cuts it off too. The key `mesh_filter` of
// cluster.toml therefore leaves the choice to the owner.

import { isIPv6 } from "node:net";
import type { Peer } from "./files.ts";

/** The priorities identify these policies, and rank them below those of IPsec. */
export const PEER_PRIORITY = 2_000_007_400;
export const BLOCK_PRIORITY = PEER_PRIORITY + 1;

/** Tells the mesh's own packets from those that the machine routes for a peer. */
export const PACKET_MARK = 7400;

/** In the mesh's unit. It tells `cluster status` that the filter is absent on purpose. */
export const DECLINED_LINE = "# cluster.toml declines the filter.";

/**
 * A peer must normally send from the mesh's port, because a copy behind its original's NAT differs from it only in the source port.
 *
 * The exception is for a machine behind a router that rewrites source ports. If it sends first after the router has restarted, its peer
 * drops those packets. The peer's own packets then collide with that entry of the router, and get another source port as well. Unless
 * the machine admits them, both sides keep retrying for good. It can admit a peer that is not behind NAT, because no copy shares that
 * peer's address. Its answers then take the peer's flow, and arrive from the mesh's port.
 */
export const admitsAnyPort = (own: Peer, peer: Peer): boolean =>
  own.isBehindNat === true && peer.isBehindNat === false;

/** The lines for the mesh's unit. Their failure does not keep the machine out of the mesh. */
export function formatFilter(port: number, own: Peer, peers: readonly Peer[]): string {
  const others = peers
    .filter(({ endpoint }) => endpoint !== own.endpoint)
    .sort((a, b) => (a.endpoint < b.endpoint ? -1 : 1));
  const everyone = ["0.0.0.0/0", ...(others.some(({ endpoint }) => isIPv6(endpoint)) ? ["::/0"] : [])];

  const policies = [
    ...others.flatMap((peer) => [
      `src ${peer.endpoint} proto udp ${admitsAnyPort(own, peer) ? "" : `sport ${port} `}dport ${port} dir in priority ${PEER_PRIORITY}`,
      // The others would admit a copy that has inherited a peer's address, so it must not send.
      `src ${peer.endpoint} proto udp sport ${port} dir out mark ${PACKET_MARK} action block priority ${PEER_PRIORITY}`,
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
