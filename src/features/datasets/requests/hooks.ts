import type { RequestHooks } from "../../../core/leader/requests/hooks.ts";
import { noteBeforeDestroy } from "../controller/newest-data.ts";
import { checkEviction } from "./datasets.ts";

export const hooks: RequestHooks = {
  beforeDestroy: noteBeforeDestroy,
  checkEviction,
};
