import { describeError, FlotillaError } from "../util/error.ts";
import { shellScript } from "../util/shell-script.ts";
import { forEachMachine, type Run } from "./run.ts";
import { runStep } from "./run-steps.ts";
import type { Site } from "./site.ts";

const INSTALL_MS = 30 * 60_000;

/** Installs the packages of cluster.toml that a machine lacks. Their services are left disabled. */
export async function installPackages(run: Run, sites: readonly Site[]): Promise<void> {
  await forEachMachine(run, sites, (site) =>
    installMissing(run, site, [...new Set([...run.file.packages, ...site.machine.packages])]),
  );
}

/** Rejects with "packages-failed". */
export async function installMissing(
  run: Run,
  { machine, connection }: Site,
  wanted: readonly string[],
): Promise<void> {
  if (wanted.length === 0) return;
  const script = shellScript("bootstrap/packages.sh", {
    POLICY_FILE: "/usr/sbin/policy-rc.d",
    LOCK_WAIT_S: 300,
  });
  const call = async (verb: string, packages: readonly string[]): Promise<string[]> => {
    const output = await runStep(connection, script, [verb, ...packages], { limitMs: INSTALL_MS }).catch(
      (cause) => {
        const hint = describeError(cause).includes("Could not get lock")
          ? "another program is installing packages; run bootstrap again when it has finished"
          : "check the names under packages in cluster.toml, and the machine's package sources";
        throw new FlotillaError("packages-failed", `cannot install ${packages.join(", ")}`, { cause, hint });
      },
    );
    return output.split("\n").filter(Boolean);
  };
  const missing = await call("missing", wanted);
  if (missing.length === 0) return;
  const what = `install the packages ${missing.join(", ")}`;
  run.progress(`${machine.name}: ${what}`);
  const disabled = run.isDry ? [] : await call("install", missing);
  run.report.changed(
    machine.name,
    `${what}${disabled.length > 0 ? ` (left disabled: ${disabled.join(", ")})` : ""}`,
  );
}
