import { renameSync } from "node:fs";
import type { Command } from "commander";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { readContexts, writeContexts } from "../connection/contexts.ts";
import { exitCodes } from "../exit.ts";
import { printJson, tell } from "../output/terminal.ts";

interface Options {
  readonly keepServices?: boolean;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly json?: boolean;
  readonly stateDir?: string;
}

async function uninstallCluster(path: string, options: Options, command: Command): Promise<void> {
  const [{ withRun }, { uninstall }] = await Promise.all([
    import("../machines/bootstrap-run.ts"),
    import("../../bootstrap/uninstall.ts"),
  ]);
  const global = command.optsWithGlobals<GlobalOptions>();
  const how = { ...options, global, isQuiet: options.json ?? false };
  const { state, report, isComplete } = await withRun(path, how, async (run) => ({
    ...run,
    isComplete: await uninstall(run, options.keepServices ?? false),
  }));
  const { changes, warnings, failures } = report;
  if (options.json) printJson({ dryRun: options.dryRun ?? false, changes, warnings, failures });
  if (failures.length > 0) {
    tell("The uninstallation is incomplete; correct the errors above, and run the command again");
    process.exitCode = exitCodes.failed;
  }
  if (!isComplete) return;
  const { current, clusters } = readContexts();
  const others = Object.fromEntries(
    Object.entries(clusters).filter(([, { cluster }]) => cluster !== state.cluster),
  );
  writeContexts({ current: current !== null && current in others ? current : null, clusters: others });
  // Without its state directory, a later bootstrap creates a new cluster.
  const aside = `${state.path}.uninstalled-${state.cluster.slice(0, 8)}`;
  renameSync(state.path, aside);
  tell(`Uninstalled the cluster; no data was deleted, and its keys were moved to ${aside}`);
}

export function define(command: Command): void {
  command
    .argument("<cluster.toml>", "cluster file that lists all machines")
    .option("--keep-services", "leave each service enabled on its present machine, as a plain systemd unit")
    .option("-n, --dry-run", "show the changes without making them")
    .option("-y, --yes", "do not ask for confirmation")
    .option("--json", "print the result as JSON")
    .option(
      "--state-dir <directory>",
      "directory with the cluster's keys (default: NAME.flotilla next to the cluster file)",
    )
    .addHelpText(
      "after",
      `
Removes the members, their SSH keys, the lease guards and the cluster's units.
Every machine must be reachable. The data of services, backups and installed
packages stay. With --keep-services, exclusive services restart once; they no
longer fail over. See docs/guides/adopt-and-leave.md.`,
    )
    .action(uninstallCluster);
}
