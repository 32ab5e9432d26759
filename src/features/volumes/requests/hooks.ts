import type { RequestHooks } from "../../../core/leader/requests/hooks.ts";

export const hooks: RequestHooks = {
  refresh: ({ storages }, unit) => storages.renew(unit),
};
