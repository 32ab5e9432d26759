// The cluster serves the machines' public addresses to operators who have no cluster file. Bootstrap stores them apart from the
// enrolment, which needs a login to the machine and would cancel its removal.

import { readFormat } from "../api/client/format.ts";
import type { MachineView } from "../api/contract/machine.ts";
import type { MachineNetwork } from "../core/cluster/state.ts";
import { introducedIn, supports } from "../core/format.ts";
import { nameOf } from "../core/raft/identity.ts";
import { type Run, waitFor } from "./run.ts";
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

const notRecorded = {
  message: "the machines' public addresses are not recorded yet",
  hint: "run bootstrap again when every member has been upgraded",
};

async function record(run: ClusterPass, changes: readonly NetworkChange[]): Promise<void> {
  const { client } = run;

  // The members raise the storage format shortly after the last one has started.
  const isSupported = await waitFor(run, { ...notRecorded, ms: 60_000 }, async () => {
    if (supports(await readFormat(client), "public-addresses")) {
      return true;
    }

    const { members } = await client.call("GET /v1/members");
    const behind = members.filter(({ format }) => (format ?? 0) < introducedIn["public-addresses"]);
    const isUpgraded = (name: string): boolean =>
      run.file.machines.some((listed) => listed.name === name) && !run.report.hasFailed(name);

    return behind.every(({ id }) => isUpgraded(nameOf(id))) ? undefined : false;
  });

  if (!isSupported) {
    return run.report.warn("cluster", notRecorded);
  }

  for (const { id, about, what, network } of changes) {
    await client.call("POST /v1/machines/:id/network", { path: { id }, body: network });
    run.report.changed(about, what);
  }
}
