// A restored cluster waits for the machines of its snapshot. This file adds the listed machines that joined the old cluster
// after the snapshot was saved, because they may run its exclusive units without end (lease.md, rule 9).

import { newMachineRecord } from "../core/cluster/machines.ts";
import type { Backup } from "../core/cluster/snapshot-file.ts";
import { canFence } from "../core/machine/probes/check.ts";
import { findClusterTraces } from "../core/machine/probes/probe.ts";
import { FlotillaError } from "../util/error.ts";
import type { Run } from "./run.ts";
import type { TargetMachine } from "./survey.ts";
import { clockPpmOf } from "./verdict.ts";

/**
 * They become part of the first state, so the wait does not depend on a later enrolment, which may fail.
 * @throws FlotillaError `restore-refused`
 */
export async function withFormerWorkers(
  run: Run,
  backup: Backup,
  targets: readonly TargetMachine[],
): Promise<Backup> {
  const { state } = backup;
  const known = [...state.machines.values()];

  const hasAddressOf = ({ address, port }: TargetMachine["machine"]): boolean =>
    known.some((record) => record.address === address && record.port === port);

  const unseen = run.file.machines.filter(
    (machine) => !hasAddressOf(machine) && !targets.some((target) => target.machine === machine),
  );

  if (unseen.length > 0) {
    const names = unseen.map(({ name }) => name).join(", ");
    throw new FlotillaError(
      "restore-refused",
      `cannot restore the snapshot: it does not know ${names}, which could not be inspected and may still run the old cluster's services`,
      { hint: "make the machine reachable; or power it off, and delete it from cluster.toml" },
    );
  }

  const machines = new Map(state.machines);
  for (const { machine, facts, hostKey, connection } of targets) {
    const { machineId: id } = facts;
    if (machines.has(id) || hasAddressOf(machine)) {
      continue;
    }

    const { obeys } = await findClusterTraces(connection);
    if (obeys === state.cluster) {
      const { name, address, port, user, metadata } = machine;
      const abilities = { isExclusiveCapable: canFence(facts), clockRatePpm: clockPpmOf(machine, facts) };
      const enrolment = { id, name, address, port, user, hostKey, metadata, ...abilities };
      machines.set(id, newMachineRecord(state, enrolment));
      run.report.changed(name, "await the machine too, which joined the old cluster after the snapshot");
    }
  }

  return { ...backup, state: { ...state, machines } };
}
