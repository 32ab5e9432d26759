// Connects flotillad's configuration with core/raft. It gives the member its identity, founds a new cluster when asked,
// and opens the member's log and transport. A member without an address to listen on is a cluster of one.

import { createReplica, type Replica } from "../core/cluster/apply.ts";
import { isRevoked } from "../core/cluster/credentials.ts";
import { restoreState } from "../core/cluster/restore.ts";
import type { Backup } from "../core/cluster/snapshot-file.ts";
import { emptyState, saveState } from "../core/cluster/state.ts";
import { defaultLease, electionSlowdown } from "../core/lease/bound.ts";
import { formatAddress } from "../core/raft/address.ts";
import { announce } from "../core/raft/announcement.ts";
import { type ConfirmationLimit, openConfirmationLimit } from "../core/raft/confirmation-limit.ts";
import type { Consensus } from "../core/raft/consensus.ts";
import { openDisk } from "../core/raft/disk.ts";
import { openIdentity } from "../core/raft/identity.ts";
import { foundMember, isBlank } from "../core/raft/log-file.ts";
import { openMember } from "../core/raft/member.ts";
import { withReserve } from "../core/raft/reserve.ts";
import { createTlsTransport } from "../core/raft/tls-transport.ts";
import type { Transport } from "../core/raft/transport.ts";
import { systemClock } from "../util/clock.ts";
import { FlotillaError } from "../util/error.ts";
import type { Log } from "../util/log.ts";
import type { Config } from "./config.ts";
import { certificateOf, publicKeyOf, readCredentials, readSshIdentity } from "./keys.ts";
import { withMovedMembers } from "./moved-members.ts";
import { expectNotRemoved, recordRemoval } from "./removal.ts";
import { type ReturnedMembers, retire, trackReturnedMembers } from "./retirement.ts";

/** The transport of a cluster of one, which has nobody to talk to. */
const loneTransport: Transport = {
  open: async () => {},
  setPeers: () => {},
  send: () => {},
  close: async () => {},
};

/** `host:port` of this member. A single member has no address for others. */
const addressOf = ({ listen }: Config): string => (listen ? formatAddress(listen) : "127.0.0.1:0");

/** This member's Raft id. Creates the identity if the data directory is empty. */
export async function identify(config: Config): Promise<{ readonly cluster: string; readonly id: string }> {
  return openIdentity(openDisk(config.data_dir), { cluster: config.cluster, name: config.name });
}

/** The incidents of a state this recent, as in a rescue, are still open at the webhook's receiver, and must be resolved. */
const CURRENT_STATE_MS = 3_600_000;

/** Makes this member the first one of a new cluster, with the state in `backup`. Throws "data-directory-used". */
export async function found(config: Config, backup?: Backup): Promise<void> {
  const { cluster, id } = await identify(config);
  if (backup?.state.cluster === cluster) {
    throw new FlotillaError("restore-same-cluster", `cluster ${cluster} cannot be restored into itself`, {
      hint: "machines identify a cluster by its ID, so the restored cluster needs a new ID and a new --state-dir",
    });
  }

  const when = { savedAt: backup?.savedAt ?? 0, at: Date.now() };
  const state = backup ? restoreState(backup.state, cluster, when) : { ...emptyState(defaultLease), cluster };
  if (backup && when.at - when.savedAt < CURRENT_STATE_MS) {
    state.outbox = backup.state.outbox;
    for (const [key, incident] of backup.state.incidents) {
      state.incidents.set(key, incident);
    }
  }

  const members = [{ id, address: addressOf(config) }];
  await foundMember(openDisk(config.data_dir), { members, state: saveState(state) });
}

/** Opens this member. A single one founds its cluster if its data directory is empty. */
export async function join(
  config: Config,
  log: Log,
  end: (reason: FlotillaError) => void,
): Promise<{
  readonly consensus: Consensus;
  readonly replica: Replica;
  readonly cluster: string;
  readonly returned: ReturnedMembers;
  readonly limit: ConfirmationLimit;
}> {
  const disk = openDisk(config.data_dir);
  const { cluster, id } = await identify(config);
  await expectNotRemoved(disk, id);

  if (!config.listen && (await isBlank(disk))) await found(config);
  const replica = createReplica(systemClock);
  const credentials = config.tls && readCredentials(config.tls);

  const announced = announce({
    ...(credentials ? certificateOf(credentials.cert) : {}),
    sshKey: publicKeyOf(readSshIdentity(config)),
  });

  const slowdown = (): number => electionSlowdown(replica.state.lease);
  const own = { id, announced, slowdown, clock: systemClock, random: Math.random, log };
  const returned = trackReturnedMembers(replica, systemClock, log);

  const transport =
    config.listen && credentials
      ? createTlsTransport({
          ...own,
          cluster,
          listen: config.listen,
          address: addressOf(config),
          credentials,
          isRevoked: (certificate) => isRevoked(replica.state, certificate),
          isSuperseded: returned.recognize,
          onSuperseded: () => retire(cluster, systemClock, log, end),
        })
      : loneTransport;

  const needsLimit = (): boolean => replica.state.newestData.size > 0;

  const limit = await openConfirmationLimit(disk, systemClock, log, needsLimit);
  const consensus = await openMember({
    ...own,
    ...limit,
    disk: withReserve(disk, log),
    transport: withMovedMembers(transport, config.data_dir),
    stateMachine: replica,
    onFatal: end,
    onRemoved: () => void recordRemoval(disk, id).then(end),
  });

  return { consensus, replica, cluster, returned, limit };
}
