import { Command } from "commander";
import { readBackup } from "../api/client/backup-file.ts";
import { addExamples, listCommandsFirst } from "../cli/help.ts";
import { version } from "../util/version.ts";
import { readConfig } from "./config.ts";
import { openLog } from "./journal-log.ts";
import { found, identify } from "./member.ts";
import { describeRestore, rescue } from "./rescue.ts";
import { run } from "./run.ts";

interface Options {
  readonly config?: string;
  readonly dataDir?: string;
  readonly socket?: string;
}

const examples: Readonly<Record<string, readonly string[]>> = {
  flotillad: ["flotillad --config /etc/flotilla/flotillad.toml"],
  found: ["flotillad found", "flotillad found --restore cluster.snapshot"],
  rescue: ["flotillad rescue cluster.snapshot"],
  identify: ["flotillad identify"],
};

/** flotillad's command line. Without a command it runs as a member. */
export function createProgram(): Command {
  const program = listCommandsFirst(new Command("flotillad"))
    .description(
      "Runs a member of a Flotilla cluster, unless a command is given. Members replicate the cluster state, and the leader schedules units.",
    )
    .version(version)
    .option("--config <file>", "configuration file (default: /etc/flotilla/flotillad.toml, if it exists)")
    .option("--data-dir <directory>", "directory for the Raft log and the keys")
    .option("--socket <path>", "Unix socket on which to serve the API");

  const configured = () => {
    const { config, dataDir, socket } = program.opts<Options>();
    return readConfig(config, { data_dir: dataDir, socket });
  };

  program.action(async () => run(configured(), await openLog()));
  program
    .command("found")
    .description("create a new cluster with this member; the data directory must be empty")
    .option("--restore <file>", "restore the cluster state from this snapshot; adopt its machines afterwards")
    .action(async ({ restore }: { restore?: string }) => {
      const backup = restore === undefined ? undefined : readBackup(restore);
      await found(configured(), backup);
      if (backup) process.stdout.write(`${describeRestore(backup)}\n`);
    });
  program
    .command("rescue")
    .argument("<file>", "snapshot file to write")
    .description("save this stopped member's state as a snapshot, after a permanent loss of quorum")
    .action(async (file: string) => {
      process.stdout.write(`${await rescue(configured(), file)}\n`);
    });
  program
    .command("identify")
    .description("print this member's Raft ID, for flotillactl member add")
    .action(async () => {
      process.stdout.write(`${(await identify(configured())).id}\n`);
    });
  for (const command of [program, ...program.commands]) addExamples(command, examples[command.name()] ?? []);
  return program;
}
