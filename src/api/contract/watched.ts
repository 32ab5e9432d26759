import type { VolumeView } from "../../features/volumes/routes/contract.ts";
import type { MachineView } from "./machine.ts";
import type { UnitView } from "./unit.ts";
import type { WatchedMember } from "./watch.ts";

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
