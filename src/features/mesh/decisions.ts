// Judges the mesh's filter on one machine from two consecutive readings.

import type { MachineView } from "../../api/contract/machine.ts";

export interface FilterReading {
  /** What bootstrap has saved in the mesh's unit. `none` if the owner has not chosen, or if the machine could not get the filter. */
  readonly setting: "installed" | "declined" | "none";
  readonly isBlocking: boolean;
  /** The packets that the machine's policies have dropped since its boot. */
  readonly dropped: number;
  readonly peers: readonly PeerReading[];
}

interface PeerReading {
  /** In the mesh. */
  readonly address: string;
  /** A policy admits its public address. */
  readonly isAdmitted: boolean;
  readonly receivedBytes: number;
}

export interface FilterWatch {
  readonly reading: FilterReading;
  /** Packets were dropped since the reading before. The script has then sent each peer a datagram, which a working link answers. */
  readonly isDropping: boolean;
  readonly fault: MachineView["meshFilter"];
}

/** A peer that is kept out sends more than this between two readings. A port scan does not. */
export const STRAY_PACKETS_MAX = 1;

/**
 * Dropped packets alone are no fault, because the filter is meant to drop those of a copy. Nor is a silent peer, which may be idle or
 * off. A peer counts as blocked if it has not answered a datagram while packets were being dropped.
 */
export function judgeReading(reading: FilterReading, last: FilterWatch | undefined): FilterWatch {
  const { setting, isBlocking, dropped, peers } = reading;
  const isDropping = last !== undefined && dropped - last.reading.dropped > STRAY_PACKETS_MAX;

  const isSilent = ({ address, receivedBytes }: PeerReading): boolean =>
    last?.reading.peers.find((peer) => peer.address === address)?.receivedBytes === receivedBytes;

  const blocked = peers
    .filter((peer) => !peer.isAdmitted || (isDropping && last.isDropping && isSilent(peer)))
    .map(({ address }) => address);

  let fault: FilterWatch["fault"];
  if (isBlocking && blocked.length > 0) {
    fault = { state: "blocking", peers: blocked };
  } else if (!isBlocking && setting !== "declined" && peers.length > 0) {
    fault = { state: setting === "installed" ? "lost" : "absent", peers: [] };
  }

  return { reading, isDropping, fault };
}
