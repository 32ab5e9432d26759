import type { DecisionHooks } from "../../../core/schedule/hooks.ts";

export const hooks: DecisionHooks = {
  // A Compose file does not say which of its services is the main one.
  sidecarOf: ({ catalog }, { name, compose, hasPortsOrData }) =>
    compose?.service === undefined || hasPortsOrData
      ? undefined
      : catalog.group(name).filter((other) => other !== name),
};
