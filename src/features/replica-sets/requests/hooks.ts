import type { RequestHooks } from "../../../core/leader/requests/hooks.ts";
import { FlotillaError } from "../../../util/error.ts";
import { templateOfPrimaryUnit } from "../options/primary.ts";
import { checkReplicaSets, refuseDiskRemoval } from "./replica-sets.ts";

export const hooks: RequestHooks = {
  checkSubmission: { prepared: ({ leader, units }) => checkReplicaSets(leader.view, units) },
  checkSeparate: (part) => {
    const template = templateOfPrimaryUnit(part);
    if (template === undefined) return;
    throw new FlotillaError(
      "data-part",
      `${part} follows the primary of ${template} and cannot be managed separately`,
      {
        at: part,
        hint: `specify the instances instead: '${template.replace("@.service", "@*")}'`,
      },
    );
  },
  checkRemoval: refuseDiskRemoval,
};
