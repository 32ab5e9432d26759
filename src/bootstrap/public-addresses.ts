// The cluster serves the machines' public addresses to operators who have no cluster file. Bootstrap stores them apart from the
// enrolment, which needs a login to the machine and would cancel its removal.

import type { MachineView } from "../api/contract/machine.ts";
import type { MachineNetwork } from "../core/cluster/state.ts";
import type { Run } from "./run.ts";
import { type ClusterPass, listMachines, type Step } from "./step.ts";

export const publicAddresses: Step<ClusterPass> = {
  async *plan(pass, targets) {
    const machines = new Map<string, Enrolled>((await listMachines(pass)).map((view) => [view.id, view]));

    // A dry run has not enrolled them.
    for (const { machine, facts } of targets) {
      const { name, address, port } = machine;
      const id = facts.machineId;
      machines.set(id, { ...machines.get(id), id, name, address, port });
    }

    const changes = planPublicAddresses(pass, [...machines.values()]);
    if (changes.length > 0) yield { changes, apply: () => record(pass, changes) };
  },
};

type Enrolled = Pick<MachineView, "id" | "name" | "address" | "port" | "publicAddress" | "mesh">;

interface NetworkChange {
  readonly id: string;
  readonly about: string;
  readonly what: string;
  readonly network: MachineNetwork;
}

/** Only a machine that bootstrap has reached gets another address, because a mistyped one would hide it from every operator. */
export function planPublicAddresses(run: Run, machines: readonly Enrolled[]): NetworkChange[] {
  const { file, report } = run;

  return machines.flatMap(({ id, name, address, port, ...stored }) => {
    const listed = file.machines.find((one) => one.address === address && one.port === port);
    const isReached = listed !== undefined && !report.hasFailed(listed.name);
    const publicAddress = isReached
      ? listed.publicAddress
      : (stored.publicAddress ?? run.savedPublicAddress(address) ?? listed?.publicAddress);

    const mesh = isReached ? file.mesh : (stored.mesh ?? (publicAddress && file.mesh));
    if (publicAddress === stored.publicAddress && mesh === stored.mesh) {
      return [];
    }

    const what = publicAddress ? `record the public address ${publicAddress}` : "forget the public address";
    return [{ id, about: name ?? address, what, network: { publicAddress, mesh } }];
  });
}

async function record(pass: ClusterPass, changes: readonly NetworkChange[]): Promise<void> {
  for (const { id, about, what, network } of changes) {
    await pass.client.call("POST /v1/machines/:id/network", { path: { id }, body: network });
    pass.report.changed(about, what);
  }
}
