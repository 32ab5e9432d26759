// A packaged program looks for its configuration in /etc, but the cluster must leave a machine's /etc as it is. This
// feature shows a unit's files to its service alone, at the paths in File= and Secret=. scripts/hooks.ts adds the
// mounts to the unit, and scripts/paths.sh prepares their sources on the machine.

import type { Feature } from "../../core/feature.ts";

/** Shows attached files to their service where it looks for them. */
export const configuration: Feature = {
  name: "configuration",
  scripts: () => import("./scripts/hooks.ts"),
  requests: () => import("./requests.ts"),
};
