import type { UnitOnMachine, WithReason, Wording } from "../../../core/cluster/event-kinds.ts";

declare module "../../../core/cluster/event-kinds.ts" {
  interface EventFields extends HealthEvents {}
}

interface HealthEvents {
  healthy: UnitOnMachine;
  unhealthy: UnitOnMachine & WithReason;
}

export const healthWording: Wording<keyof HealthEvents> = {
  healthy: ({ unit, machine }) => `${unit} is healthy again on machine ${machine}`,
  unhealthy: ({ unit, machine, reason }) => `${unit} is unhealthy on machine ${machine}: ${reason}`,
};
