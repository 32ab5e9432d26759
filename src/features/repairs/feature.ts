// Operators need to run a command or copy files where a service's data are, even while the service is down. `exec`,
// `run` and `cp` do that. For a stopped service, the cluster first reserves it, so that it neither starts nor moves
// during the command; that reservation is called a repair. Start at commands/exec.ts and state.ts. `forward` uses the
// same login to reach a service's port.

import { guardAfterOperand } from "../../cli/arguments/command-line.ts";
import type { Feature } from "../../core/feature.ts";

/** Commands and file transfers in a service, beside it, or in its place while it is down. */
export const repairs: Feature = {
  name: "repairs",
  state: () => import("./state.ts"),
  decisions: () => import("./decisions/hooks.ts"),
  scripts: () => import("./scripts/hooks.ts"),
  controller: () => import("./controller.ts"),
  routes: () => import("./routes.ts"),
  commands: [
    {
      name: "exec",
      group: "monitoring",
      before: "ssh",
      summary: "run a command in a running service or container",
      success: "the command has succeeded",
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
      success: "the command has succeeded; a failed replication is only a warning",
      examples: ["web@1 ./manage.py migrate --no-input", "-u root shop-db rm /data/lock"],
      guard: guardAfterOperand,
      load: () => import("./commands/exec.ts"),
    },
    {
      name: "cp",
      group: "monitoring",
      before: "ssh",
      summary: "copy files into or out of a service, or out of a snapshot",
      success: "the files are copied; a failed replication is only a warning",
      examples: [
        "logo.png shop-web:/uploads",
        "--from latest shop-web:/uploads/logo.png .",
        "--from set-aside shop:/ lost",
      ],
      load: () => import("./commands/cp.ts"),
    },
    {
      name: "forward",
      group: "monitoring",
      before: "ssh",
      summary: "make a port of a service reachable on this computer",
      examples: ["shop-db 5432", "web@1 8080:80"],
      load: () => import("./commands/forward.ts"),
    },
  ],
};
