// The cluster remembers three things about volumes: who may attach one (state/ownership.ts), whether its replicas are
// in sync (state/replicas.ts), and which machines see the same shared directory (state/shared-directories.ts). This
// file registers their fields, commands and events with the core.

import { decision, refused, request } from "../../core/cluster/command.ts";
import type { OfMachine, OfUnit, UnitOnMachine, Wording } from "../../core/cluster/events.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import { formatTimeSpan } from "../../core/unit/values.ts";
import {
  beginDetachment,
  blockingDetachment,
  endDetachment,
  forgetSteps,
  notePlaced,
  noteProvisioned,
  noteReleased,
  noteRestarted,
  noteStep,
  releaseVolume,
  type VolumeProblem,
  type VolumeRecord,
  volumesOfOldCluster,
} from "./state/ownership.ts";
import { type CopiesProblem, type CopiesRecord, type Copy, noteCopies } from "./state/replicas.ts";
import {
  describeStorageProblem,
  noteStorage,
  type StorageProblem,
  type StorageRecord,
} from "./state/shared-directories.ts";

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** Volumes that drivers attach, by ID. */
    readonly volumes: Map<string, VolumeRecord>;
    /** The replicas of replicated volumes, by mount unit. */
    readonly copies: Map<string, CopiesRecord>;
    /** What each machine has at the source of a bind mount, by path. */
    readonly storages: Map<string, StorageRecord>;
  }
}

declare module "../../core/cluster/events.ts" {
  interface EventFields extends VolumeEvents {}
}

export type ReplicaChange = { name: string } & (
  | { change: "added" | "removed" | "offline" }
  | { change: "rebuilding"; left: Copy["left"] }
  | { change: "in-sync"; afterMs: number }
);

interface VolumeEvents {
  volume: UnitOnMachine & { volume: string; problem: VolumeProblem | null } & (
      | { step: "unit"; state: string }
      | { step: "created" | "detaching" | "detached"; by: string }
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
    if (event.step === "unit") {
      return `volume ${volume}: ${unit} is ${event.state} on machine ${machine}${why}`;
    }

    if (event.step === "created") {
      return `volume ${volume} ${problem ? "could not be" : "was"} created by machine ${event.by}${why}`;
    }

    if (event.step === "detaching") {
      return `volume ${volume} is unused: machine ${event.by} is detaching it from ${machine}`;
    }

    if (problem !== null) return `volume ${volume} could not be detached${why}`;
    return `volume ${volume} detached from machine ${machine} by machine ${event.by}`;
  },
  "volume-released": ({ volume, owner, operator }) =>
    `${operator} confirmed that ${owner}, the owner of volume ${volume}, is dead`,
  copies: (event) => {
    if ("problem" in event) {
      return `volume ${event.volume}: replica state is unknown: ${event.problem.code}: ${event.problem.message}`;
    }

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

const commands = {
  "volume-step": decision(noteStep),
  "release-volume": request(releaseVolume),
  "volume-detaching": decision(beginDetachment),
  "volume-detached": decision(endDetachment),
  "volume-provisioned": decision(noteProvisioned),
  copies: decision(noteCopies),
  storage: decision(noteStorage),
};

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ volumes: new Map(), copies: new Map(), storages: new Map() }),
  commands,
  wording: volumeWording,
  destroyed: ({ state }, unit) => {
    forgetSteps(state, unit);
    state.copies.delete(unit);
  },
  refusePlacement: (state, unit, machine) =>
    blockingDetachment(state, unit, machine) &&
    refused("volume-detaching", `the volume of ${unit} is being detached from machine ${machine}`),
  placed: notePlaced,
  restarted: noteRestarted,
  released: noteReleased,
  restored: (old) => ({ volumes: volumesOfOldCluster(old) }),
};
