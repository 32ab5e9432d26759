import type { Refuse } from "../../../core/schedule/constraint.ts";
import { localData } from "../../../core/schedule/exclusive.ts";
import type { DecisionHooks } from "../../../core/schedule/hooks.ts";
import type { View } from "../../../core/schedule/view.ts";
import { detachedFrom } from "../state/volumes.ts";
import { bindsBelow, lacksStorage, lostStorage, storageLook, unprovenStorage } from "./storage.ts";

export const hooks: DecisionHooks = {
  resourcesOf: ({ volume }) => volume?.resources,
  isLocalMount: ({ volume }) => volume?.access === "local",
  checkUnit: (view, name, machine, refuse) => {
    const leaving = detachedFrom(view.state, name, machine);
    if (leaving)
      refuse("Driver=", `machine ${leaving.by} is still detaching the unit's volume from this machine`);
    const lacking = lacksStorage(view, name, machine);
    if (lacking !== undefined) refuse("What=", lacking);
  },
  checkGroup: refuseByLocalData,
  // It takes a moment, once, to find out which machines share the storage.
  delayPlacement: (view, units) => {
    const what = unprovenStorage(view, units);
    if (what === undefined) return undefined;
    const message = `verifying that ${what} is shared by all machines`;
    return { machine: null, constraint: storageLook, message };
  },
  lastingConstraint: {
    appliesTo: ({ name }, catalog) => bindsBelow({ catalog }, name).length > 0,
    whyViolated: lostStorage,
  },
};

/** Access=local: units cannot run on a machine that does not have their data. */
function refuseByLocalData(view: View, units: readonly string[], on: string, refuse: Refuse): void {
  for (const { mount, machine } of localData(view, units)) {
    if (machine === on) continue;
    const where = view.state.machines.get(machine)?.address ?? "no longer in the cluster";
    refuse(
      "Access=",
      `${mount} has local data on machine ${machine} (${where}); to start without the data, destroy the unit and submit it again`,
    );
  }
}
