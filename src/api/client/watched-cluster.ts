import type { VolumeView } from "../../features/volumes/routes/contract.ts";
import type { MachineView } from "../contract/machine.ts";
import type { UnitView } from "../contract/unit.ts";
import type { WatchedMember, WatchMessage } from "../contract/watch.ts";
import { createEventReader, type StreamMessage } from "./event-reader.ts";

/** What a watched cluster consists of. */
export interface Watched {
  readonly members: WatchedMember;
  readonly machines: MachineView;
  readonly units: UnitView;
  readonly volumes: VolumeView;
}
export type Part = keyof Watched;

/** What identifies a thing of each part. */
export const idOf: { readonly [Name in Part]: (thing: Watched[Name]) => string } = {
  members: ({ id }) => id,
  machines: ({ id }) => id,
  units: ({ name }) => name,
  volumes: ({ unit }) => unit,
};
export const parts = Object.keys(idOf) as readonly Part[];

type Things = { readonly [Name in Part]: Map<string, Watched[Name]> };

/** The cluster as its messages have told so far. A thing that changes is replaced by a new object. */
export interface WatchedCluster extends Things {
  /** When the last message was sent, by the member's clock, in milliseconds since the epoch. */
  atMs: number;
  /** The member that leads; null: none is known, so what is here may be out of date. */
  leader: string | null;
}

export const unseenCluster = (): WatchedCluster => ({
  atMs: 0,
  leader: null,
  members: new Map(),
  machines: new Map(),
  units: new Map(),
  volumes: new Map(),
});

/** Returns what reads the chunks of the stream. `show` gets the cluster whenever something in it is new. */
export function readCluster(show: (cluster: WatchedCluster) => void): (chunk: string) => void {
  const [reader, cluster] = [createEventReader(), unseenCluster()];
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

function put<Name extends Part>(cluster: Things, part: Name, things: readonly Watched[Name][] = []): void {
  for (const thing of things) cluster[part].set(idOf[part](thing), thing);
}
