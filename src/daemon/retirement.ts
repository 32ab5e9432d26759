// Both sides of the return of a member that a rescue has removed (raft.md, rule 12).

import { execFile } from "node:child_process";
import type { Replica } from "../core/cluster/apply.ts";
import { retireScript } from "../core/lease/retire.ts";
import type { Clock } from "../util/clock.ts";
import { FlotillaError } from "../util/error.ts";
import type { Log } from "../util/log.ts";

/** A member reconnects every second until it has retired. The rest of this time lets monitoring see a brief return. */
const REPORTED_MS = 30_000;
const RETRY_MS = 5_000;

export interface ReturnedMembers {
  /** Whether this member of another cluster was removed by a rescue. If so, records its return. */
  recognize(member: string, certificate: string): boolean;
  list(): string[];
}

export function trackReturnedMembers(replica: Replica, clock: Clock, log: Log): ReturnedMembers {
  const heardAtMs = new Map<string, number>();

  const list = (): string[] =>
    [...heardAtMs].filter(([, atMs]) => clock.now() - atMs < REPORTED_MS).map(([member]) => member);

  return {
    list,
    recognize: (member, certificate) => {
      if (!replica.state.revokedKeys.get(member)?.some((keys) => keys.certificate === certificate)) {
        return false;
      }

      if (!list().includes(member)) {
        log("warning", `removed member ${member} has returned; telling it to retire`);
      }

      heardAtMs.set(member, clock.now());
      return true;
    },
  };
}

/** Fences this machine, and then ends the daemon. Until that succeeds, the rescued cluster hears this member and reports it. */
export function retire(cluster: string, clock: Clock, log: Log, end: (reason: FlotillaError) => void): void {
  log("warning", "the cluster was rescued without this member; stopping the exclusive units of this machine");

  // A transient unit is outside the daemon's sandbox. systemd would expand a single dollar sign.
  const command = ["bash", "-c", retireScript().split("$").join("$$"), "flotilla-retire", cluster];
  const options = [
    "--unit=flotilla-retire",
    "--description=Retire the Flotilla member",
    "--wait",
    "--collect",
  ];

  execFile("systemd-run", [...options, ...command], (error, _, stderr) => {
    if (!error) {
      return end(
        new FlotillaError(
          "member-removed",
          "this member has retired after a rescue (to rejoin, list it in cluster.toml and run flotillactl bootstrap)",
        ),
      );
    }

    log("error", `could not retire; see journalctl -u flotilla-retire: ${stderr.trim() || error.code}`);
    clock.after(RETRY_MS, () => retire(cluster, clock, log, end));
  });
}
