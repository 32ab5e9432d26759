// The cluster runs only systemd units, so containers are converted: a Compose project becomes Quadlet files, and those
// become services that run Podman. Images are pinned by digest, so that every machine runs the same one. Start at
// decisions/compose/convert.ts for the conversion, and commands/image.ts for images.

import type { Feature } from "../../core/feature.ts";

/** Podman containers, from Quadlet files. */
export const containers: Feature = {
  name: "containers",
  options: () => import("./options.ts"),
  state: () => import("./state.ts"),
  decisions: () => import("./decisions/hooks.ts"),
  scripts: () => import("./scripts.ts"),
  controller: () => import("./controller.ts"),
  requests: () => import("./requests/hooks.ts"),
  routes: () => import("./routes.ts"),
  commands: [
    { extends: "data", examples: ["import shop --from m1"], load: () => import("./commands/data.ts") },
  ],
};
