import type { Leading } from "../api/routes/leading.ts";
import type { MachineRequests } from "../api/routes/machine-requests.ts";
import type { LeaderOptions } from "../core/leader/context.ts";
import { lead } from "../core/leader/leader.ts";
import { createRequests } from "../core/leader/requests/requests.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import { refuseIfFull } from "./full-disks.ts";

export interface Leadership {
  /** The leader's side while this member leads. */
  leading(): Leading | undefined;
  /** Calls `listener` at each change of who leads; the returned function ends that. */
  onChange(listener: () => void): () => void;
  end(): void;
}

/**
 * Starts the leader's work when this member is elected and up to date, and ends it with the term. A leader that cannot work would
 * only keep the others from leading, so `end` then ends the process.
 */
export function followLeadership(
  options: Omit<LeaderOptions, "epoch">,
  machineRequests: MachineRequests,
  end: (reason: FlotillaError) => void,
  reports: NonNullable<Leading["reports"]> = new Map(),
): Leadership {
  const { consensus, log } = options;
  let leading: Leading | undefined;
  let wanted: number | undefined;
  const listeners = new Set<() => void>();
  const tell = (): void => {
    for (const listener of listeners) listener();
  };
  const resign = (): void => {
    leading?.leader.end();
    leading = undefined;
  };
  const begin = async (epoch: number): Promise<void> => {
    // After this an entry of this term is committed, and all entries before it are applied here.
    const { term } = await consensus.confirmLeadership();
    if (wanted !== epoch || term !== epoch) return;
    try {
      const leader = lead({ ...options, epoch });
      const requests = createRequests(leader, (bytes) =>
        refuseIfFull(consensus.status().voters, reports, bytes),
      );
      leading = { leader, requests, consensus, machineRequests, reports };
    } catch (cause) {
      return end(new FlotillaError("leader-failed", `could not start as leader of term ${epoch}`, { cause }));
    }
    tell();
  };
  consensus.onRole(({ role, term }) => {
    const epoch = role === "leader" ? term : undefined;
    if (epoch === wanted) return tell();
    wanted = epoch;
    resign();
    tell();
    if (epoch !== undefined)
      begin(epoch).catch((error) => log("info", `could not start as leader: ${describeError(error)}`));
  });
  const onChange = (listener: () => void) => {
    listeners.add(listener);
    return () => void listeners.delete(listener);
  };
  return { leading: () => leading, onChange, end: resign };
}
