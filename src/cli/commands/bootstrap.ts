// Defines the arguments and help texts of `flotillactl init`, `bootstrap` and `uninstall`. These commands work over SSH
// and need no running cluster. ../machines/ prepares their runs, and bootstrap/ does the work.

import { renameSync } from "node:fs";
import { type Command, InvalidArgumentError, Option } from "commander";
import { type Rotation, rotations } from "../../bootstrap/run.ts";
import { isLossLimit, lossLimitForms } from "../../features/datasets/options/loss-limit.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { forgetContexts } from "../connection/contexts.ts";
import { exitCodes, usageError } from "../exit.ts";
import type { InitOptions } from "../machines/init-run.ts";
import { output, printJson, tell } from "../output/terminal.ts";

interface BootstrapOptions {
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly json?: boolean;
  readonly stateDir?: string;
  readonly example?: boolean;
  readonly restore?: string;
  readonly recover?: boolean;
  readonly rescue?: boolean;
  readonly rotate?: readonly Rotation[];
}

function parseRotation(text: string): readonly Rotation[] {
  if (text === "all") return rotations;

  const found = rotations.find((each) => each === text);
  if (found) return [found];
  throw new InvalidArgumentError(`Expected ${rotations.join(", ")} or all.`);
}

function defineBootstrap(command: Command): void {
  command
    .argument("[cluster.toml]", "cluster file that lists the machines and members")
    .option("-n, --dry-run", "show the changes without making them")
    .option("-y, --yes", "accept the host keys of unknown machines and jump hosts, and confirm --recover")
    .option("--json", "print the result as JSON")
    .option(
      "--state-dir <directory>",
      "directory for the cluster's keys and identity (default: NAME.flotilla next to the cluster file)",
    )
    .option("--restore <file>", "create a new cluster from this snapshot; see snapshot save")
    .addOption(
      new Option(
        "--recover",
        "rebuild a lost state directory from the members, and replace the CA",
      ).conflicts("restore"),
    )
    .addOption(
      new Option(
        "--rescue",
        "continue from the surviving members when the majority is powered off, and remove the machines that the file omits",
      ).conflicts(["restore", "recover", "rotate"]),
    )
    .option(
      "--rotate <what>",
      `rotate credentials, one member at a time: ${rotations.join(", ")} or all`,
      parseRotation,
    )
    .option("--example", "print a commented example cluster file and exit")
    .action(async (file: string | undefined, options: BootstrapOptions, self: Command) => {
      if (options.example) {
        const { exampleClusterFile } = await import("../../bootstrap/example.ts");
        process.stdout.write(exampleClusterFile);
        return;
      }

      if (file === undefined) {
        throw usageError(
          "no cluster.toml given",
          "run flotillactl bootstrap --example to print an example cluster file",
        );
      }

      const { runBootstrap } = await import("../machines/bootstrap-run.ts");
      const { json, ...chosen } = options;
      const global = self.optsWithGlobals<GlobalOptions>();
      const result = await runBootstrap(file, { ...chosen, global, isQuiet: json ?? false });

      output(options, result.json, () => result.lines);
      if (result.hasFailed) process.exitCode = 1;
    });
}

interface UninstallOptions {
  readonly keepServices?: boolean;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly json?: boolean;
  readonly stateDir?: string;
}

async function uninstallCluster(path: string, options: UninstallOptions, command: Command): Promise<void> {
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

  forgetContexts((_name, { cluster }) => cluster === state.cluster);

  // Without its state directory, a later bootstrap creates a new cluster.
  const aside = `${state.path}.uninstalled-${state.cluster.slice(0, 8)}`;
  renameSync(state.path, aside);
  tell(`Uninstalled the cluster; no data was deleted, and its keys were moved to ${aside}`);
}

function defineUninstall(command: Command): void {
  command
    .argument("<cluster.toml>", "cluster file that lists all machines")
    .option("--keep-services", "leave each service enabled on its present machine, as a plain systemd unit")
    .option("-n, --dry-run", "show the changes without making them")
    .option("-y, --yes", "do not ask for confirmation, and accept unknown host keys")
    .option("--json", "print the result as JSON")
    .option(
      "--state-dir <directory>",
      "directory with the cluster's keys (default: NAME.flotilla next to the cluster file)",
    )
    .addHelpText(
      "after",
      `
Removes the members, their SSH keys, the lease guards and the cluster's units.
Every machine must be reachable. The data of services, backups, installed
packages and the mesh stay. With --keep-services, exclusive services restart
once; they no longer fail over. See docs/guides/adopt-and-leave.md.`,
    )
    .action(uninstallCluster);
}

function parseLimit(text: string): string {
  if (!isLossLimit(text)) throw new InvalidArgumentError(`Expected ${lossLimitForms}.`);
  return text;
}

function defineInit(command: Command): void {
  command
    .argument(
      "<host...>",
      "machine to log in to, as [USER@]HOST[:PORT] (default user: from ~/.ssh/config, otherwise root)",
    )
    .addOption(
      new Option("--storage <method>", "how data reach a second machine").choices(["snapshots", "sync"]),
    )
    .option(
      "--max-data-loss <span>",
      "let a failover from a copy lose up to this period of writes, such as 5min; with 0, services wait",
      parseLimit,
    )
    .option("--jump <host>", "reach the machines through this SSH host, as [USER@]HOST[:PORT]")
    .option("-y, --yes", "accept the host keys of unknown machines and jump hosts, and ask no questions")
    .option("--json", "print the result as JSON")
    .addHelpText(
      "after",
      `
Checks the machines over SSH, and changes nothing on them. Writes cluster.toml
into the current directory, whose name becomes that of the cluster, and an
example application into app/. If the directory or its subdirectories have
Compose files, those are the application; if they build images, the cluster's
files are added to .dockerignore. Secret files are added to .gitignore. No file
is replaced. The lease rides out a network failure of 5 s, and grows if the
measured round trip exceeds 200 ms.

In a terminal, it asks what a service with data should do when its machine
dies: fail over without loss, fail over and lose the last writes, or wait.
--storage sync and --max-data-loss give the answer beforehand. With --yes and
neither of them, or without a terminal, nothing may be lost, so services wait.

If the machines share no private network and all have WireGuard, cluster.toml
gives them an encrypted mesh; see docs/guides/mesh.md.

Unless a machine runs services of its own, cluster.toml turns on earlyoom, which
may kill any program when memory runs out. To decline it, set earlyoom = false.

The first three machines become members. Of three or more, a single one that is
too small for a pool becomes a witness, which votes but runs no units.

If all other machines support it, cluster.toml gives each a btrfs pool for
the services' data, of up to half of the free space. With --storage sync there
is no pool, and the example and new Compose projects get synchronous volumes,
which lose no synced write.`,
    )
    .action(async (hosts: string[], options: InitOptions, self: Command) => {
      const { runInit } = await import("../machines/init-run.ts");
      await runInit(hosts, options, self.optsWithGlobals<GlobalOptions>());
    });
}

export const define = { init: defineInit, bootstrap: defineBootstrap, uninstall: defineUninstall };
