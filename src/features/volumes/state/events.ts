import type { OfMachine, OfUnit, UnitOnMachine, Wording } from "../../../core/cluster/event-kinds.ts";
import { formatTimeSpan } from "../../../core/unit/values.ts";
import type { CopiesProblem, Copy } from "./copy-report.ts";
import { describeStorageProblem, type StorageProblem } from "./storages.ts";
import type { VolumeProblem } from "./volumes.ts";

declare module "../../../core/cluster/event-kinds.ts" {
  interface EventFields extends VolumeEvents {}
}

/** What became of one replica of a volume. */
export type ReplicaChange = { name: string } & (
  | { change: "added" | "removed" | "offline" }
  | { change: "rebuilding"; left: Copy["left"] }
  | { change: "in-sync"; afterMs: number }
);

interface VolumeEvents {
  volume: UnitOnMachine & { volume: string; problem: VolumeProblem | null } & (
      | { step: "unit"; state: string }
      | { step: "detaching" | "detached"; by: string }
    );
  "volume-released": OfUnit & { volume: string; owner: string; operator: string };
  copies: OfUnit &
    Partial<OfMachine> & { volume: string } & (
      | { problem: CopiesProblem }
      | { inSync: number; total: number; replica: ReplicaChange | null }
    );
  storage: Partial<OfUnit> &
    ((OfMachine & { problem: StorageProblem }) | { path: string; hosts: readonly string[] });
}

export const volumeWording: Wording<keyof VolumeEvents> = {
  volume: (event) => {
    const { volume, unit, machine, problem } = event;
    const why = problem === null ? "" : `: ${problem.code}: ${problem.message}`;
    if (event.step === "unit")
      return `volume ${volume}: ${unit} is ${event.state} on machine ${machine}${why}`;
    if (event.step === "detaching")
      return `volume ${volume} is unused: machine ${event.by} is detaching it from ${machine}`;
    if (problem !== null) return `volume ${volume} could not be detached${why}`;
    return `volume ${volume} detached from machine ${machine} by machine ${event.by}`;
  },
  "volume-released": ({ volume, owner, operator }) =>
    `${operator} confirmed that ${owner}, the owner of volume ${volume}, is dead`,
  copies: (event) => {
    if ("problem" in event)
      return `volume ${event.volume}: replica state is unknown: ${event.problem.code}: ${event.problem.message}`;
    const change = event.replica ? `${describeReplica(event.replica)}: ` : "";
    return `volume ${event.volume}: ${change}${event.inSync} of ${event.total} replicas in sync`;
  },
  storage: (event) =>
    "problem" in event
      ? describeStorageProblem(event.problem)
      : `${event.path} is the same directory on ${event.hosts.join(", ")}`,
};

function describeReplica(replica: ReplicaChange): string {
  const { name } = replica;
  switch (replica.change) {
    case "added":
      return `a replica was added on ${name}`;
    case "removed":
      return `the replica on ${name} was removed`;
    case "offline":
      return `the replica on ${name} is offline`;
    case "rebuilding":
      return `the replica on ${name} is rebuilding${replica.left?.amount ? `, ${replica.left.amount} ${replica.left.unit} left` : ""}`;
    case "in-sync":
      return `the replica on ${name} is in sync again after ${formatTimeSpan(replica.afterMs)}`;
  }
}
