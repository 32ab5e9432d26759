import { givenName, nameMachines } from "../core/cluster/machine-names.ts";
import type { ClusterState } from "../core/cluster/state.ts";
import type { Log } from "../util/log.ts";

/** Adds the names of machines: `machine_name` beside the field `machine`, and before the ids in the messages. */
export const withNames =
  (log: Log, state: Pick<ClusterState, "machines">): Log =>
  (severity, message, fields) => {
    const machine = state.machines.get(String(fields?.["machine"]));
    const name = machine && givenName(machine);
    log(
      severity,
      nameMachines(message, state.machines),
      name === undefined ? fields : { ...fields, machine_name: name },
    );
  };
