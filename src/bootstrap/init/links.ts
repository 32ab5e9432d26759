import { connectFrom, isRisky, orWarn, readFirewall, requiredPaths, warnOfLostPackets } from "../network.ts";
import { forEachMachine, type Run } from "../run.ts";
import type { TargetMachine } from "../survey.ts";

interface Links {
  /** The longest one; null if none could be measured. */
  readonly roundTripMs: number | null;
  readonly hasFailures: boolean;
}

/** Sends full-sized packets from each member to the sshd of each other machine. Bootstrap reports the connections that are blocked. */
export async function measureLinks(run: Run, targets: readonly TargetMachine[]): Promise<Links> {
  run.progress("measuring the network between the machines");

  const logins = requiredPaths(
    run.file,
    targets.map(({ machine }) => machine),
  ).filter(({ service, from, to }) => service === "SSH" && from !== to);

  const safe = await forEachMachine(run, targets, async (target) => {
    const firewall = await orWarn(
      run,
      target,
      "cannot read the firewall's rules",
      readFirewall(target.connection),
    );

    return logins.filter((path) => path.to === target.machine && firewall && !isRisky(path, firewall));
  });

  const attempts = await forEachMachine(run, targets, async (target) => {
    const outgoing = safe.flat().filter(({ from }) => from === target.machine);
    if (outgoing.length === 0) return [];

    return (
      (await orWarn(
        run,
        target,
        "its connections were not tested",
        connectFrom(target.connection, outgoing),
      )) ?? []
    );
  });

  warnOfLostPackets(run, attempts.flat());
  const roundTripsMs = attempts.flat().flatMap(([, { roundTripMs }]) => roundTripMs ?? []);
  return {
    roundTripMs: roundTripsMs.length === 0 ? null : Math.ceil(Math.max(...roundTripsMs)),
    hasFailures: attempts.flat().some(([, { error }]) => error !== undefined),
  };
}
