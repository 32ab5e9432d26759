import type { MachineProblem } from "./verdict.ts";

export const epelHint =
  "on RHEL and its derivatives, restic comes from EPEL; enable that first, for example with dnf install epel-release";

/** Judges the output of `restic version`, which is empty if restic is not installed. */
export function judgeRestic(output: string): MachineProblem | undefined {
  const [, version, minor] = /^restic (0\.(\d+)\S*)/.exec(output) ?? [];
  if (version === undefined || Number(minor) >= 14) return undefined;

  return {
    message: `backups and restic standbys need restic 0.14 or later, but the machine has ${version}`,
    hint: "install a current release from restic.net as /usr/local/bin/restic",
  };
}
