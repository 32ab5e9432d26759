// The endpoints that list, enrol, drain, fence and remove machines. The handlers pass their requests to
// core/leader/requests/requests.ts. ../contract/machine.ts has the schemas.

import { refuseIfReachedPublicly } from "../../core/absence/members.ts";
import { newMachineRecord } from "../../core/cluster/machines.ts";
import { leftBehind } from "../../core/cluster/placements.ts";
import { awaitedMachines, isAwaited, removedMachineOfOldCluster } from "../../core/cluster/restore.ts";
import type { ClusterState, Enrolment, MachineRecord } from "../../core/cluster/state.ts";
import { hooksOf } from "../../core/feature.ts";
import { hostOf } from "../../core/raft/address.ts";
import type { ClusterMember, Consensus } from "../../core/raft/consensus.ts";
import { FlotillaError } from "../../util/error.ts";
import { listOf } from "../../util/networks.ts";
import {
  adoptRequest,
  confirmDeadRequest,
  drainAnswer,
  drainRequest,
  enrolAnswer,
  enrolRequest,
  fenceAnswer,
  fenceRequest,
  fenceTestAnswer,
  fenceTestRequest,
  type MachineRole,
  type MachineView,
  machinesAnswer,
  machinesQuery,
  networkRequest,
  probeAnswer,
  probeRequest,
} from "../contract/machine.ts";
import { revisionAnswer } from "../contract/unit.ts";
import { route } from "../server/route.ts";
import { directoriesLeft, leftBehindField, viewMachine } from "../views/machine.ts";
import { type Leading, refer, revisionAfter, revisionOf } from "./leading.ts";

const roleOf = ({ id, isVoter }: ClusterMember, { status }: Consensus): MachineRole =>
  id === status().leader ? "leader" : isVoter ? "member" : "learner";

/** Returns a function that views a machine together with the member that runs on it. */
export function machineViewer({ leader, consensus }: Pick<Leading, "leader" | "consensus">) {
  const members = new Map(consensus.members().map((member) => [hostOf(member), member]));
  return (machine: MachineRecord): MachineView => {
    const member = members.get(machine.address);
    return viewMachine(leader, machine, member ? { id: member.id, role: roleOf(member, consensus) } : null);
  };
}

const machinesLeftBehind = (state: ClusterState) =>
  [...state.leftLeases.keys()].flatMap((id) => {
    const machine = leftBehind(state, id) ?? removedMachineOfOldCluster(state, id);
    if (!machine) {
      return [];
    }

    const { port, user, hostKey, publicAddress } = machine;
    const ssh = { port, user, hostKey, publicAddress };
    return [{ ...refer(machine), units: state.loose.get(id) ?? [], ssh }];
  });

/** Only the members' mesh counts, because a restored cluster also knows the machines of its predecessor. */
function refuseOutsideMesh({ leader, consensus }: Leading, address: string): void {
  const machines = [...leader.view.state.machines.values()];
  const hosts = consensus.members().map(hostOf);
  const mesh = machines.find((machine) => machine.mesh && hosts.includes(machine.address))?.mesh;
  if (!mesh || listOf([mesh]).check(address) || machines.some((known) => known.address === address)) {
    return;
  }

  throw new FlotillaError(
    "mesh-refused",
    `cannot add ${address}: only bootstrap can join a machine to the mesh ${mesh}`,
    {
      hint: "add a [[machine]] table to cluster.toml, and run flotillactl bootstrap cluster.toml",
    },
  );
}

/** A restore awaits each new machine. One that obeys no cluster has nothing to lose, so it is adopted without a further command. */
async function enrol(
  leading: Leading,
  machine: Enrolment,
  key: string,
  hasMoved: true | undefined,
): Promise<void> {
  const { leader, requests, machineRequests } = leading;
  const { state } = leader.view;
  for (const { checkEnrolment } of state.machines.has(machine.id) ? [] : hooksOf("routes")) {
    await checkEnrolment?.(leading, machine);
  }

  const joinsRestore = awaitedMachines(state).length > 0 && !state.machines.has(machine.id);
  const traces = joinsRestore
    ? await machineRequests.findTraces(newMachineRecord(state, machine))
    : undefined;

  await requests.enrol(machine, key, hasMoved);
  if (traces?.obeys === null && isAwaited(state, machine.id)) {
    await requests.adoptMachine(machine.id, undefined, `${key}/adoption`);
  }
}

export const machineRoutes = [
  route("GET /v1/machines", "read", {
    summary: "List machines",
    query: machinesQuery,
    answer: machinesAnswer,
    handle: async ({ leading }) => {
      const { state } = leading.leader.view;
      const records = [...state.machines.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
      const views = records.map(machineViewer(leading));
      const left = machinesLeftBehind(state);

      return {
        ...revisionOf(leading),
        machines: views,
        ...(left.length > 0 ? { leftBehind: left } : {}),
      };
    },
  }),
  route("POST /v1/machines/probe", "admin", {
    summary: "Get the SSH host key at an address, and the machine ID if the login succeeds",
    body: probeRequest,
    answer: probeAnswer,
    handle: async ({ leading, body }) => {
      refuseOutsideMesh(leading, body.address);
      return leading.machineRequests.probe(body);
    },
  }),
  route("POST /v1/machines", "admin", {
    summary: "Enrol a machine, or update its connection settings and metadata",
    body: enrolRequest,
    answer: enrolAnswer,
    handle: async ({ leading, body: { hasMoved, ...body }, key }) => {
      refuseOutsideMesh(leading, body.address);
      const machine = await leading.machineRequests.enrolment(body);
      await enrol(leading, machine, key, hasMoved);
      return { ...revisionOf(leading), id: machine.id };
    },
  }),
  route("POST /v1/machines/:id/network", "admin", {
    summary: "Record a machine's public address and mesh, as bootstrap does",
    body: networkRequest,
    answer: revisionAnswer,
    handle: ({ leading, path, body, key }) =>
      revisionAfter(leading, leading.requests.setNetwork(path.id, body, key)),
  }),
  route("POST /v1/machines/:id/adopt", "admin", {
    summary: "Adopt a machine that another cluster controls",
    body: adoptRequest,
    answer: revisionAnswer,
    handle: ({ leading, path, body, key }) =>
      revisionAfter(leading, leading.requests.adoptMachine(path.id, body.from, key)),
  }),
  route("POST /v1/machines/:id/drain", "operate", {
    summary: "Drain a machine, or let it accept units again",
    body: drainRequest,
    answer: drainAnswer,
    handle: async ({ leading, path: { id }, body: { isDrained, acceptDataLoss, parallel }, key }) => {
      const left = isDrained ? directoriesLeft(leading, leading.leader.view.placedOn(id), id) : [];
      await leading.requests.setDrained(id, isDrained, key, acceptDataLoss, parallel);
      return { ...revisionOf(leading), ...leftBehindField(left) };
    },
  }),
  route("POST /v1/machines/:id/fence", "admin", {
    summary: "Set a machine's fencing device",
    body: fenceRequest,
    answer: fenceAnswer,
    handle: async ({ leading, path, body: { device, isUnchecked }, key }) => {
      const isChange = await leading.requests.setFence(path.id, device, isUnchecked, key);
      return { ...revisionOf(leading), isChange };
    },
  }),
  route("POST /v1/machines/:id/test-fence", "admin", {
    summary: "Test a machine's fencing device",
    body: fenceTestRequest,
    answer: fenceTestAnswer,
    handle: async ({ leading: { leader, consensus }, path, body: { off }, key }) => ({
      member: consensus.id,
      ...(await leader.fencing.test(path.id, off, key)),
    }),
  }),
  route("POST /v1/machines/:id/confirm-dead", "admin", {
    summary: "Confirm that a machine is powered off, so that its units can fail over",
    body: confirmDeadRequest,
    answer: revisionAnswer,
    handle: async ({ leading, path, body: { bootId, operator }, key }) => {
      await refuseIfReachedPublicly(leading.leader, path.id);
      return revisionAfter(leading, leading.requests.confirmDead(path.id, bootId, operator, key));
    },
  }),
  route("DELETE /v1/machines/:id", "admin", {
    summary: "Move all units off a machine and remove it",
    answer: revisionAnswer,
    handle: ({ leading, path, key }) => revisionAfter(leading, leading.requests.removeMachine(path.id, key)),
  }),
];
