// Compares the running cluster with cluster.toml. Bootstrap removes nothing by itself, so it reports the machines and members
// that the file lacks, with the commands that remove them.

import type { MachineView } from "../api/contract/machine.ts";
import type { MemberView } from "../api/contract/member.ts";
import { nameOf } from "../core/raft/identity.ts";
import type { ClusterFile } from "./cluster-file.ts";
import { type ClusterPass, listMachines, listMembers, type Step } from "./step.ts";
import { judgeCount, type MachineProblem } from "./verdict.ts";

interface Enrolled {
  readonly members: readonly MemberView[];
  readonly machines: readonly MachineView[];
}

/** The machines of cluster.toml that have answered. */
type Inspected = readonly { readonly id: string; readonly address: string }[];

export const unlisted: Step<ClusterPass> = {
  async check(pass, targets) {
    const cluster = { members: await listMembers(pass), machines: await listMachines(pass) };
    const inspected = targets.map(({ machine, facts }) => ({
      id: facts.machineId,
      address: machine.address,
    }));

    for (const problem of judgeMembership(pass.file, cluster, inspected)) {
      pass.report.warn("cluster", problem);
    }
  },
};

/** Warns of unlisted machines and members, and of the number of members that really vote. */
export function judgeMembership(
  file: ClusterFile,
  cluster: Enrolled,
  inspected: Inspected,
): MachineProblem[] {
  const listedNames = file.machines.filter(({ isMember }) => isMember).map(({ name }) => name);
  const unlistedMembers = cluster.members.filter(({ id }) => !listedNames.includes(nameOf(id)));
  const unlistedMachines = cluster.machines.filter((machine) => !isListed(file, machine, inspected));
  const voters = listedNames.length + unlistedMembers.filter(({ isVoter }) => isVoter).length;

  const notes = [
    ...unlistedMachines.map((machine) => describeMachine(file, machine)),
    ...unlistedMembers.map(({ id, address }) => `member ${id} at ${address} is not listed in cluster.toml`),
  ];

  const problems: MachineProblem[] = notes.map((message) => ({ message }));

  if (notes.length > 0) {
    const votes = `the cluster still has ${voters} voting members, and cluster.toml lists ${listedNames.length}; `;
    problems.push({
      message: `${voters > listedNames.length ? votes : ""}bootstrap removes nothing by itself`,
      hint: "to remove what is not listed, run these commands here:",
      commands: removalCommands(cluster, { machines: unlistedMachines, members: unlistedMembers }),
    });
  }

  const countProblem = judgeCount(voters);
  return countProblem ? [...problems, countProblem] : problems;
}

function isListed(file: ClusterFile, { id, address, name }: MachineView, inspected: Inspected): boolean {
  if (inspected.some((each) => each.id === id)) {
    return true;
  }

  // A table whose machine has failed may have a mistaken address, which is no reason to remove the machine.
  return file.machines
    .filter((listed) => !inspected.some((each) => each.address === listed.address))
    .some((listed) => listed.address === address || listed.name === name);
}

function describeMachine(file: ClusterFile, { id, address, name }: MachineView): string {
  const isNameTaken = file.machines.some((each) => each.name === name);
  const clash = isNameTaken ? `, and its name ${name} is used by another machine` : "";
  return `machine ${id} at ${address} is enrolled but not listed in cluster.toml${clash}`;
}

/** Machines go first, because their drain needs a quorum. Members that are down go next, or the rest could lose it. */
function removalCommands(cluster: Enrolled, surplus: Enrolled): string[] {
  const argumentFor = ({ id, name }: MachineView): string =>
    name && cluster.machines.filter((each) => each.name === name).length === 1 ? name : id;

  const members = surplus.members.toSorted(
    (a, b) => Number(b.status === "down") - Number(a.status === "down"),
  );

  return [
    ...surplus.machines.map((machine) => `flotillactl machine remove ${argumentFor(machine)}`),
    ...members.map(({ id }) => `flotillactl member remove ${nameOf(id)}`),
  ];
}
