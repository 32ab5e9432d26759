import { type Command, InvalidArgumentError, Option } from "commander";
import { type Rotation, rotations } from "../../bootstrap/run.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { usageError } from "../exit.ts";
import { output } from "../output/terminal.ts";

interface Options {
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly json?: boolean;
  readonly stateDir?: string;
  readonly example?: boolean;
  readonly restore?: string;
  readonly recover?: boolean;
  readonly rotate?: readonly Rotation[];
}

function parseRotation(text: string): readonly Rotation[] {
  if (text === "all") return rotations;
  const found = rotations.find((each) => each === text);
  if (found) return [found];
  throw new InvalidArgumentError(`Expected ${rotations.join(", ")} or all.`);
}

export function define(command: Command): void {
  command
    .argument("[cluster.toml]", "cluster file that lists the machines and members")
    .option("-n, --dry-run", "show the changes without making them")
    .option("-y, --yes", "accept the host keys of unknown machines")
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
    .option(
      "--rotate <what>",
      `rotate credentials, one member at a time: ${rotations.join(", ")} or all`,
      parseRotation,
    )
    .option("--example", "print a commented example cluster file and exit")
    .action(async (file: string | undefined, options: Options, self: Command) => {
      if (options.example) {
        const { exampleClusterFile } = await import("../../bootstrap/example.ts");
        process.stdout.write(exampleClusterFile);
        return;
      }
      if (file === undefined)
        throw usageError(
          "no cluster.toml given",
          "run flotillactl bootstrap --example to print an example cluster file",
        );
      const { runBootstrap } = await import("../machines/bootstrap-run.ts");
      const { json, ...chosen } = options;
      const global = self.optsWithGlobals<GlobalOptions>();
      const result = await runBootstrap(file, { ...chosen, global, isQuiet: json ?? false });
      output(options, result.json, () => result.lines);
      if (result.hasFailed) process.exitCode = 1;
    });
}
