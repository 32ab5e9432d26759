// Installs the packages of cluster.toml, and those that other steps need. Their services are left disabled.

import { runAsRoot } from "../core/machine/ssh/exec.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import { shellScript } from "../util/shell-script.ts";
import { listedPackages } from "./cluster-file.ts";
import type { Draft } from "./init/draft.ts";
import { ownNodeIn } from "./member-files.ts";
import { runShell } from "./operations.ts";
import { judgePodman } from "./podman.ts";
import { epelHint, judgeRestic } from "./restic.ts";
import { forEachMachine } from "./run.ts";
import { planForMachines, type Step, type Task } from "./step.ts";
import type { TargetMachine } from "./survey.ts";
import { formatSetting } from "./toml-lines.ts";

const INSTALL_MS = 30 * 60_000;

const versionChecks = { "restic version": judgeRestic, "podman --version": judgePodman };

export const packages: Step = {
  suggest: (draft) => ({
    settings: [
      "",
      "# Bootstrap installs these packages on every machine, and leaves their services disabled.",
      ...formatSetting("packages", commonPackages(draft)),
    ],
  }),

  async *plan(pass, targets) {
    yield planForMachines(pass, targets, (target) =>
      planPackages(target, [...listedPackages(pass.file, target.machine), ...packagesForNode(target)]),
    );
  },

  async check(pass, targets) {
    await forEachMachine(pass, targets, async ({ machine, connection }) => {
      for (const [command, judge] of Object.entries(versionChecks)) {
        const outdated = judge((await runAsRoot(connection, ["sh", "-c", command])).stdout);
        if (outdated) pass.report.warn(machine.name, outdated);
      }
    });
  },
};

/** A minimal Debian lacks a library of the Node that bootstrap installs. */
const packagesForNode = ({ survey: { node, nodePackage, prefix } }: TargetMachine): string[] =>
  node === ownNodeIn(prefix) && nodePackage ? [nodePackage] : [];

export function commonPackages({ machines, packagesOf }: Draft): string[] {
  const lists = machines.map(packagesOf);
  return (lists[0] ?? []).filter((one) => lists.every((list) => list.includes(one)));
}

/** Plans to install those that the machine lacks. Both that and the task reject with "packages-failed". */
export async function planPackages(target: TargetMachine, wanted: readonly string[]): Promise<Task[]> {
  const missing = wanted.length === 0 ? [] : await runPackageScript(target, "missing", wanted);
  if (missing.length === 0) return [];

  const what = `install the packages ${missing.join(", ")}`;
  const apply = async (): Promise<string[]> => {
    const disabled = await runPackageScript(target, "install", missing);
    return [disabled.length > 0 ? `${what} (left disabled: ${disabled.join(", ")})` : what];
  };

  return [{ changes: [what], apply }];
}

async function runPackageScript(
  { connection }: TargetMachine,
  verb: "missing" | "install",
  names: readonly string[],
): Promise<string[]> {
  const script = shellScript("bootstrap/scripts/packages.sh", {
    POLICY_FILE: "/usr/sbin/policy-rc.d",
    PENDING_FILE: "/var/lib/flotilla-installing",
    LOCK_WAIT_S: 300,
  });

  const output = await runShell(connection, script, [verb, ...names], { limitMs: INSTALL_MS }).catch(
    (cause) => {
      const hint = hintFor(describeError(cause));
      throw new FlotillaError("packages-failed", `cannot install ${names.join(", ")}`, { cause, hint });
    },
  );

  return output.split("\n").filter(Boolean);
}

function hintFor(error: string): string {
  if (error.includes("Could not get lock")) {
    return "another program is installing packages; run bootstrap again when it has finished";
  }

  return /(find a match|match for argument):.* restic/.test(error)
    ? epelHint
    : "check the names under packages in cluster.toml, and the machine's package sources";
}
