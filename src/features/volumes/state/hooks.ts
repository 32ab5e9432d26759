import { refused } from "../../../core/cluster/command.ts";
import type { StateHooks } from "../../../core/cluster/hooks.ts";
import { copiesCommands } from "./copies.ts";
import { volumeWording } from "./events.ts";
import { storageCommands } from "./storages.ts";
import {
  detachedFrom,
  forgetSteps,
  notePlaced,
  noteReleased,
  noteStartAgain,
  volumeCommands,
  volumesOfOldCluster,
} from "./volumes.ts";

const commands = { ...volumeCommands, ...copiesCommands, ...storageCommands };

declare module "../../../core/cluster/command.ts" {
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
    detachedFrom(state, unit, machine) &&
    refused("volume-detaching", `the volume of ${unit} is being detached from machine ${machine}`),
  placed: notePlaced,
  restarted: noteStartAgain,
  released: noteReleased,
  restored: (old) => ({ volumes: volumesOfOldCluster(old) }),
};
