import { guardAfterOperand } from "../../cli/arguments/command-line.ts";
import type { Feature } from "../../core/feature.ts";

/** Podman containers, from Quadlet files. */
export const containers: Feature = {
  name: "containers",
  options: () => import("./options.ts"),
  state: () => import("./state.ts"),
  decisions: () => import("./decisions/hooks.ts"),
  scripts: () => import("./scripts.ts"),
  controller: () => import("./controller.ts"),
  routes: () => import("./routes.ts"),
  commands: [
    {
      name: "exec",
      group: "monitoring",
      before: "ssh",
      summary: "run a command in a running service or container",
      examples: ["web sh", "db pg_dump -Fc shop > shop.dump", "--machine m2 agent.service ls -l"],
      needsFullName: true,
      guard: guardAfterOperand,
      load: () => import("./commands/exec.ts"),
    },
    {
      name: "run",
      group: "monitoring",
      before: "ssh",
      summary: "run a command with a service's user, environment and secrets",
      examples: ["web@1 ./manage.py migrate --no-input"],
      guard: guardAfterOperand,
      load: () => import("./commands/exec.ts"),
    },
    { extends: "data", examples: ["import shop --from m1"], load: () => import("./commands/data.ts") },
  ],
};
