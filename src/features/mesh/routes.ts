// The problems of the mesh's filter. Members, the client and the web UI derive them from the machines' views.

import type { MachineView } from "../../api/contract/machine.ts";
import { callMachine, type Problem, problem } from "../../api/contract/problem.ts";

export function* meshFilterProblems(machines: readonly MachineView[]): Generator<Problem> {
  for (const { id, address, name, meshFilter } of machines) {
    const machine = { id, address, name };
    const subject = `the mesh's filter on ${callMachine(machine)}`;

    if (meshFilter?.state === "lost") {
      yield problem("mesh-filter-missing", `${subject} is missing`, {
        machine,
        detail:
          "a booted copy of a machine could take its place; flotillactl bootstrap cluster.toml restores the filter",
      });
    }

    // A removed machine stays a peer for some time, but nothing needs its link.
    const blocked = machines.filter((peer) => meshFilter?.peers.includes(peer.address));
    if (blocked.length > 0) {
      yield problem(
        "mesh-filter-blocking",
        `${subject} seems to block ${blocked.map(callMachine).join(", ")}`,
        {
          machine,
          detail:
            "unless the sender is a copy, correct its public_address, make its NAT keep the source port, or set mesh_filter = false in cluster.toml; then run bootstrap",
        },
      );
    }
  }

  // This is how the mesh has always been, so it gets one line, and the cluster still counts as healthy.
  const unfiltered = machines.filter(({ meshFilter }) => meshFilter?.state === "absent");
  if (unfiltered.length > 0) {
    yield problem(
      "mesh-filter-missing",
      `the mesh has no filter on ${unfiltered.map(callMachine).join(", ")}`,
      {
        severity: "info",
        detail:
          "a booted copy of a machine could take its place; set mesh_filter in cluster.toml, and run bootstrap",
      },
    );
  }
}
