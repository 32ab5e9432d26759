// The rules in which the containers of a Compose project differ from other units in the leader's decisions.

import { lacksJob, startsAfterStopOf } from "../../../core/leader/awaited-units.ts";
import { statusOn } from "../../../core/leader/decisions/status.ts";
import type { DecisionHooks } from "../../../core/schedule/hooks.ts";
import { isUnverified, parseDefinition, type View } from "../../../core/schedule/view.ts";

/**
 * Whether a release changes the container, but neither `awaited` nor the dependency on it. The release has already stopped the
 * container, and nobody would start a dependency that is down.
 */
function isReleasedWithout(view: View, unit: string, awaited: string): boolean {
  const former = view.state.units.get(unit)?.trial?.former;
  const wasAwaited = former !== undefined && parseDefinition(unit, former).flotilla.after.includes(awaited);
  return wasAwaited && !isUnverified(view, awaited);
}

export const hooks: DecisionHooks = {
  waivesAfter: (now, unit, awaited, isResumed) => {
    const { catalog, state } = now.view;
    const [own, other] = [catalog.get(unit), catalog.get(awaited)];
    if (!own?.compose || !other || own.compose.project !== other.compose?.project) return false;

    // The operator has stopped this one service, and the rest of the project is to run without it.
    const isProjectUp = state.units.get(`${own.compose.project}.service`)?.desired === "launched";
    const hasRun = state.units.get(awaited)?.revision !== undefined;
    if (isProjectUp && hasRun && startsAfterStopOf(now.view, unit, awaited) && !lacksJob(now, unit, awaited))
      return true;

    const machine = state.placements.get(awaited)?.machine;
    const { code } = statusOn(now, awaited, machine);
    const sub = now.machines.get(machine ?? "")?.units?.of(awaited).state?.sub;
    const hasEnded = code === "exited" && state.units.get(awaited)?.desired === "launched";
    const isDown = hasEnded || code === "process-failed" || code === "restarting";

    // service_started is met once the container has been started, even if it is not healthy or has ended since.
    if (own.afterStartOf?.includes(awaited)) return isDown || (code === "activating" && sub === "start-post");

    // Docker checks no condition when it restarts a container. But a job that has failed may have left the data unusable.
    return (isResumed || isReleasedWithout(now.view, unit, awaited)) && isDown && !other.isOneshot;
  },
  // A Compose file does not say which of its services is the main one.
  sidecarOf: ({ catalog }, { name, compose, hasPortsOrData }) =>
    compose?.service === undefined || hasPortsOrData
      ? undefined
      : catalog.group(name).filter((other) => other !== name),
};
