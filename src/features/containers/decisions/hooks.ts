// The rules in which the containers of a Compose project differ from other units in the leader's decisions.

import { statusOn } from "../../../core/leader/decisions/status.ts";
import type { DecisionHooks } from "../../../core/schedule/hooks.ts";

export const hooks: DecisionHooks = {
  // service_started is met once the container has been started, even if it is not healthy or has failed since.
  waivesAfter: (now, unit, awaited) => {
    if (!now.view.catalog.get(unit)?.afterStartOf?.includes(awaited)) return false;

    const machine = now.view.state.placements.get(awaited)?.machine;
    const { code } = statusOn(now, awaited, machine);
    const sub = now.machines.get(machine ?? "")?.units?.of(awaited).state?.sub;

    return (
      code === "process-failed" || code === "restarting" || (code === "activating" && sub === "start-post")
    );
  },
  // A Compose file does not say which of its services is the main one.
  sidecarOf: ({ catalog }, { name, compose, hasPortsOrData }) =>
    compose?.service === undefined || hasPortsOrData
      ? undefined
      : catalog.group(name).filter((other) => other !== name),
};
