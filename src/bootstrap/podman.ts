import { isOlder } from "../util/version.ts";
import type { MachineProblem } from "./verdict.ts";

/** Judges the output of `podman --version`, which is empty if Podman is not installed. */
export function judgePodman(output: string, owner = "the machine"): MachineProblem | undefined {
  const [version] = /\d+(\.\d+)+/.exec(output) ?? [];
  if (version === undefined || !isOlder(version, "4.9")) return undefined;

  return {
    message: `Compose projects need Podman 4.9 or later, and Quadlet files 4.4, but ${owner} has ${version}`,
    hint: "upgrade to Debian 13 or Ubuntu 24.04, or keep containers off the machine with metadata; they may not start there after a failover",
  };
}
