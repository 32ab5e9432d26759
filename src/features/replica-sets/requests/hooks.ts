import type { RequestHooks } from "../../../core/leader/requests/hooks.ts";
import { refuseSeatRemoval } from "./replica-sets.ts";

export const hooks: RequestHooks = {
  checkRemoval: refuseSeatRemoval,
};
