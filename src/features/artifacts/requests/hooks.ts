import type { RequestHooks } from "../../../core/leader/requests/hooks.ts";
import { requireArtifacts } from "./delivery.ts";

export const hooks: RequestHooks = {
  beforeSubmit: requireArtifacts,
};
