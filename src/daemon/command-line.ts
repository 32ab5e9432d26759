// The commands of flotillad. Besides running as a member, it can found a cluster, print its id, and save its state
// after the cluster has lost its majority for good.

import { Command } from "commander";
import { readBackup, writeBackup } from "../api/client/backup-file.ts";
import { addExamples, listCommandsFirst } from "../cli/help.ts";
import { createReplica } from "../core/cluster/apply.ts";
import { type Backup, encodeBackup } from "../core/cluster/snapshot-file.ts";
import { openDisk } from "../core/raft/disk.ts";
import { readIdentity } from "../core/raft/identity.ts";
import { replayLog } from "../core/raft/log-file.ts";
import { systemClock } from "../util/clock.ts";
import { FlotillaError } from "../util/error.ts";
import { version } from "../util/version.ts";
import { type Config, readConfig } from "./config.ts";
import { lockDataDirectory } from "./data-directory-lock.ts";
import { openLog } from "./journal.ts";
import { found, identify } from "./member.ts";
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

/** What to do after a restore. */
export const describeRestore = ({ state: { cluster, machines } }: Backup): string =>
  `restored from cluster ${cluster}; machines waiting for adoption: ${machines.size}; see flotillactl restore status`;

/**
 * Saves the state of a member whose cluster has lost its majority, as a snapshot for a new cluster. It includes entries that the
 * member never saw committed, because the lost members may have acknowledged them. Returns what was saved.
 */
export async function rescue(config: Config, file: string): Promise<string> {
  await lockDataDirectory(config.data_dir);
  const disk = openDisk(config.data_dir);
  const identity = await readIdentity(disk);
  const replica = createReplica(systemClock);
  const last = identity && (await replayLog(disk, replica));
  if (!last) {
    throw new FlotillaError("nothing-to-rescue", "the data directory contains no cluster state", {
      at: config.data_dir,
    });
  }

  const { index, term, uncommitted } = last;
  const backup = { state: replica.state, index, term, savedAt: systemClock.wall(), version };
  await writeBackup(file, encodeBackup(backup));

  const doubt = uncommitted > 0 ? `; ${uncommitted} of the entries may never have been committed` : "";
  return `saved the state of cluster ${identity.cluster} from member ${identity.id}, up to log entry ${index}${doubt}`;
}
