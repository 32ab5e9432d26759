// The API can stream the cluster's state: first all of it, and then each change. This file applies those messages to a
// copy in the client, from which the web UI is drawn.

import type { VolumeView } from "../../features/volumes/routes/contract.ts";
import type { MachineView } from "../contract/machine.ts";
import type { UnitView } from "../contract/unit.ts";
import type { WatchedMember, WatchMessage } from "../contract/watch.ts";
import { createEventReader, type StreamMessage } from "./event-reader.ts";

export interface Watched {
  readonly members: WatchedMember;
  readonly machines: MachineView;
  readonly units: UnitView;
  readonly volumes: VolumeView;
}

export type Part = keyof Watched;

/** The key of an item in each part. */
export const idOf: { readonly [Name in Part]: (item: Watched[Name]) => string } = {
  members: ({ id }) => id,
  machines: ({ id }) => id,
  units: ({ name }) => name,
  volumes: ({ unit }) => unit,
};

export const parts = Object.keys(idOf) as readonly Part[];

type Items = { readonly [Name in Part]: Map<string, Watched[Name]> };

/** The cluster according to the messages received so far. An item that changes is replaced by a new object. */
export interface WatchedCluster extends Items {
  /** When the last message was sent, by the member's clock, in milliseconds since the epoch. */
  atMs: number;
  /** The member that leads; null: none is known, so what is here may be out of date. */
  leader: string | null;
}

export const emptyCluster = (): WatchedCluster => ({
  atMs: 0,
  leader: null,
  members: new Map(),
  machines: new Map(),
  units: new Map(),
  volumes: new Map(),
});

export const isOutdated = (unit: UnitView): boolean => "isOutdated" in unit;

/** The same units, machines and placements, in unknown states. */
export function withoutObservations(cluster: WatchedCluster): WatchedCluster {
  const amend = <Item>(items: Map<string, Item>, change: (item: Item) => Partial<Item>): Map<string, Item> =>
    new Map([...items].map(([id, item]) => [id, { ...item, ...change(item) }]));

  return {
    ...cluster,
    machines: amend(cluster.machines, () => ({
      status: "unknown" as const,
      statusReason: null,
      role: null,
      isRebooting: false,
      drain: null,
    })),
    volumes: amend(cluster.volumes, () => ({ state: "unknown" as const, copies: null, problem: null })),
    units: amend(cluster.units, ({ observed }) => ({
      ...{ isOutdated: true, health: null, pending: null, reasons: [], replication: undefined },
      observed: observed.map(({ machine }) => ({
        machine,
        load: "unknown",
        active: "unknown",
        sub: "unknown",
      })),
    })),
  };
}

/** Returns a consumer for the chunks of the stream, which calls `show` after each change. */
export function readCluster(show: (cluster: WatchedCluster) => void): (chunk: string) => void {
  const [reader, cluster] = [createEventReader(), emptyCluster()];
  return (chunk) => {
    const messages = reader.read(chunk);
    for (const message of messages) takeMessage(cluster, message);
    if (messages.length > 0) show(cluster);
  };
}

export function takeMessage(cluster: WatchedCluster, { event, data }: StreamMessage): void {
  const message: WatchMessage = JSON.parse(data);
  cluster.atMs = message.at;
  if (message.leader !== undefined) cluster.leader = message.leader;

  for (const part of parts) {
    if (event === "whole") cluster[part].clear();
    for (const id of message.gone?.[part] ?? []) cluster[part].delete(id);
    put(cluster, part, message[part]);
  }
}

function put<Name extends Part>(cluster: Items, part: Name, items: readonly Watched[Name][] = []): void {
  for (const item of items) cluster[part].set(idOf[part](item), item);
}
