import type { RequestHooks } from "../../../core/leader/requests/hooks.ts";

export const hooks: RequestHooks = {
  afterSetDrained: ({ drains }, machine) => drains.retry(machine),
};
