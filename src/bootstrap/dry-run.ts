// A dry run of bootstrap cannot take the steps that change the cluster's members and machines. This file predicts them
// instead, by comparing cluster.toml with what the running cluster reports.

import type { MachineView } from "../api/contract/machine.ts";
import { defaultLease } from "../core/lease/bound.ts";
import { readDefaultStorage } from "../features/containers/commands/default-storage.ts";
import { readPullPolicy } from "../features/containers/commands/pull-policy.ts";
import { DEFAULT_PULL_POLICY } from "../features/containers/state.ts";
import { readPoolInterval } from "../features/datasets/commands/pool-interval.ts";
import { readTransferRate } from "../features/datasets/commands/transfer-rate.ts";
import { readMemoryReserve } from "../features/memory/commands/reserve.ts";
import { clientOf } from "./authority.ts";
import { isOtherFence, readDevice } from "./cluster-file.ts";
import {
  type ClusterView,
  describeDefault,
  describeEnrolment,
  describeFence,
  describeLease,
  planEnrolment,
  planLease,
} from "./enrolment.ts";
import { describeRetirement, formerMembers } from "./former-members.ts";
import {
  type Assembling,
  describeRestore,
  planMembers,
  planStarts,
  preparedMembers,
  removedMemberProblem,
} from "./membership.ts";
import { expectNames } from "./name-resolution.ts";
import { planPublicAddresses } from "./public-addresses.ts";
import { forEachMachine, type Run } from "./run.ts";
import type { Site } from "./survey.ts";
import { warnOfMembership } from "./unlisted.ts";

/** The view of a cluster that does not exist yet. */
const nothing: ClusterView = { members: [], machines: [], lease: defaultLease };

/** Reports what a real run would do to members and machines. It asks a running cluster, and changes nothing. */
export async function dryRunCluster(
  run: Run,
  assembling: Assembling,
  sites: readonly Site[],
): Promise<readonly MachineView[] | undefined> {
  const { report, file } = run;
  const { quorum } = assembling;
  await expectNames(run, sites);

  const prepared = preparedMembers(run, assembling);
  for (const step of planStarts(quorum, prepared)) report.changed(step.on, step.what);
  if (run.restore) report.changed("cluster", describeRestore(run.restore));

  const view = quorum.kind === "exists" ? await askCluster(run, assembling) : nothing;
  if (!view) {
    const message =
      "the cluster has no quorum, so its members and machines could not be compared with cluster.toml";
    report.warn("cluster", { message });
    return undefined;
  }

  for (const step of planMembers(quorum, prepared, view.members)) {
    if (step.kind === "expelled") report.fail(step.on, removedMemberProblem(step.id));
    else report.changed(step.on, step.what);
  }

  const lease = planLease(file, view.lease);
  if (lease) report.changed("cluster", describeLease(lease));

  for (const { machine, because } of planEnrolment(sites, view.machines)) {
    report.changed(machine.name, describeEnrolment(because));
  }

  for (const { on, what } of planPublicAddresses(run, view.machines)) {
    report.changed(on, what);
  }

  for (const { machine } of formerMembers(sites, run.state.cluster, view.members)) {
    report.changed(machine.name, describeRetirement);
  }

  await forEachMachine(run, sites, async ({ machine, facts }) => {
    // A secret file that cannot be read would fail the real run.
    if (machine.fence) readDevice(machine.fence, file.directory);
    const known = view.machines.find(({ id }) => id === facts.machineId)?.fence;
    if (machine.fence && isOtherFence(machine.fence, known)) {
      report.changed(machine.name, describeFence(machine.fence));
    }
  });

  if (file.pull_policy && file.pull_policy !== (view.pullPolicy ?? DEFAULT_PULL_POLICY)) {
    report.changed("cluster", describeDefault("pull_policy", file.pull_policy));
  }

  if (file.storage && file.storage !== (view.storage ?? "snapshots")) {
    report.changed("cluster", describeDefault("storage", file.storage));
  }

  if (file.pool_interval && file.pool_interval !== view.poolInterval) {
    report.changed("cluster", describeDefault("pool_interval", file.pool_interval));
  }

  if (file.memory_reserve && file.memory_reserve !== view.memoryReserve) {
    report.changed("cluster", describeDefault("memory_reserve", file.memory_reserve));
  }

  if (file.transfer_rate && file.transfer_rate !== (view.transferRate ?? "unlimited")) {
    report.changed("cluster", describeDefault("transfer_rate", file.transfer_rate));
  }

  warnOfMembership(run, view, sites);
  return view.machines;
}

/** Undefined when no running member answers; a real run would start the others first. */
async function askCluster(run: Run, { members, credentials }: Assembling): Promise<ClusterView | undefined> {
  for (const { machine, survey } of members) {
    if (!survey.isActive) continue;

    const client = clientOf(run, credentials, machine);
    try {
      const [known, { machines }, lease] = await Promise.all([
        client.call("GET /v1/members"),
        client.machines(),
        client.call("GET /v1/lease"),
      ]);

      return {
        members: known.members,
        machines,
        lease,
        storage: run.file.storage && (await readDefaultStorage(client)),
        poolInterval: run.file.pool_interval && (await readPoolInterval(client)),
        memoryReserve: run.file.memory_reserve && (await readMemoryReserve(client)),
        transferRate: run.file.transfer_rate && (await readTransferRate(client)),
        pullPolicy: run.file.pull_policy && (await readPullPolicy(client)),
      };
    } catch {
      run.signal.throwIfAborted();
    }
  }

  return undefined;
}
