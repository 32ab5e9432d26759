import { type Command, InvalidArgumentError } from "commander";
import { type Rotation, rotations } from "../../bootstrap/run.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { usageError } from "../exit.ts";
import { print } from "../output/terminal.ts";

interface Options {
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly json?: boolean;
  readonly stateDir?: string;
  readonly example?: boolean;
  readonly restore?: string;
  readonly rotate?: readonly Rotation[];
}

function parseRotation(text: string): readonly Rotation[] {
  if (text === "all") return rotations;
  const found = rotations.find((each) => each === text);
  if (found) return [found];
  throw new InvalidArgumentError(`It takes ${rotations.join(", ")} or all.`);
}

export function define(command: Command): void {
  command
    .argument("[cluster.toml]", "the cluster: its machines, and which of them are members")
    .option("-n, --dry-run", "say what would be done, and change nothing")
    .option("-y, --yes", "trust the host keys that unknown machines show")
    .option("--json", "print the result as one JSON object")
    .option("--state-dir <directory>", "keys and what was founded (default: NAME.flotilla beside the file)")
    .option("--restore <file>", "found a new cluster with the state in this snapshot (see snapshot save)")
    .option(
      "--rotate <what>",
      `replace ${rotations.join(", ")} or all of them, on one member after another`,
      parseRotation,
    )
    .option("--example", "print a cluster.toml that explains every key, and exit")
    .action(async (file: string | undefined, options: Options, self: Command) => {
      if (options.example) {
        const { exampleClusterFile } = await import("../../bootstrap/example.ts");
        process.stdout.write(exampleClusterFile);
        return;
      }
      if (file === undefined)
        throw usageError("no cluster.toml given", "flotillactl bootstrap --example prints one to start from");
      const { runBootstrap } = await import("../machines/bootstrap-run.ts");
      const { json, ...chosen } = options;
      const { passphraseFile, sshIdentityFile } = self.optsWithGlobals<GlobalOptions>();
      const files = { passphraseFile, sshIdentityFile };
      const result = await runBootstrap(file, { ...chosen, ...files, isQuiet: json ?? false });
      if (json) print(JSON.stringify(result.json, null, 2));
      else for (const line of result.lines) print(line);
      if (result.hasFailed) process.exitCode = 1;
    });
}
