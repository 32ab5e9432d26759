// `flotillactl cp` copies files between this host and a service, or out of a service's snapshot. The files travel as a
// tar stream between a process here (local-files.ts) and one on the service's machine (../scripts/copy.ts). This file
// reads the arguments, starts both ends and connects them.

import { posix } from "node:path";
import { text } from "node:stream/consumers";
import type { Command } from "commander";
import type { MachineView } from "../../../api/contract/machine.ts";
import type { GlobalOptions } from "../../../cli/arguments/global-options.ts";
import { parseUnitArgument } from "../../../cli/arguments/unit-args.ts";
import { usageError } from "../../../cli/exit.ts";
import { logProgress, showProgress, tell } from "../../../cli/output/terminal.ts";
import { openSession, type Session } from "../../../cli/session.ts";
import { expandProjects } from "../../../cli/units/selection.ts";
import { formatSize } from "../../../core/unit/values.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { isProjectService } from "../../containers/decisions/project-units.ts";
import { asRoot, unitCommandLine } from "../scripts/command.ts";
import { copyCommand, NO_SNAPSHOT } from "../scripts/copy.ts";
import { type Archiver, copyError, openSource, storeArchive } from "./local-files.ts";
import { locateService, startRemote } from "./remote.ts";
import { withReservation } from "./reservation.ts";
import { parseOrigin, readersOf } from "./saved-data.ts";

interface Options extends GlobalOptions {
  readonly machine?: string;
  readonly from?: string;
}

interface ServicePath {
  readonly service: string;
  /** Absolute and normalized, without a slash at its end. */
  readonly path: string;
  /** The name of its copy in a directory; `.` for its contents. */
  readonly name: string;
  readonly isDirectory: boolean;
}

/** As in Compose, a colon before the first slash names a service, whose paths begin at its root. */
function parseServicePath(argument: string): ServicePath | undefined {
  const [, service, given] = /^([^/:.][^/:]*):(.*)$/s.exec(argument) ?? [];
  if (service === undefined) return undefined;
  if (!given) throw usageError(`${argument} has no path`, `specify one, as in ${service}:/data`);

  const path = posix.resolve("/", given);
  const name = path === "/" || given.endsWith("/.") ? "." : posix.basename(path);
  return { service, path, name, isDirectory: /\/\.?$/.test(given) };
}

/** One run of the command. */
interface Copy {
  readonly session: Session;
  readonly options: Options;
  readonly remote: ServicePath;
  /** The size of the archive so far. */
  bytes: number;
}

const PROGRESS_MS = 250;

function startArchiver({ session, options }: Copy, machine: MachineView, words: readonly string[]): Archiver {
  const { child, stdout, stderr, status } = startRemote(options, machine, words, "pipe", session.signal);
  if (!child.stdin) throw new Error("ssh was started without a pipe");

  const ended = Promise.all([status, text(stderr)]).then(([code, output]) => {
    const message = output.trim().replace(/^Error: /, "");
    if (code === NO_SNAPSHOT) throw new FlotillaError("backup-no-snapshot", message);
    if (code !== 0) throw copyError(message || `the command on the machine ended with status ${code}`);

    if (message) tell(message);
  });

  return { stdin: child.stdin, stdout, ended, stop: () => void child.kill() };
}

/** Resolves when both ends have succeeded. The failure of one also breaks the other, so only the first is reported. */
async function stream(copy: Copy, from: Archiver, to: Archiver, total?: number): Promise<void> {
  // The archive is somewhat larger than the files.
  const amount = (): string =>
    total === undefined
      ? formatSize(copy.bytes)
      : `${formatSize(Math.min(copy.bytes, total))} of ${formatSize(total)}`;

  const ticker = setInterval(
    () => showProgress(copy.bytes > 0 ? `Copying: ${amount()}` : "Opening the files"),
    PROGRESS_MS,
  );

  from.stdin.end();
  to.stdout.resume();

  // tar does not read the padding of an archive, and its exit status tells whether it has failed.
  for (const event of ["error", "close"]) to.stdin.on(event, () => from.stdout.unpipe().resume());
  from.stdout.pipe(to.stdin, { end: false });

  from.stdout.on("data", (chunk: Buffer) => {
    copy.bytes += chunk.length;
  });

  try {
    await Promise.all([from.ended.then(() => to.stdin.end()), to.ended]);
  } finally {
    clearInterval(ticker);
    showProgress(undefined);
    for (const side of [from, to]) side.stop();
    await Promise.allSettled([from.ended, to.ended]);
  }
}

/** Calls a function of copy.sh with the files of the service: those of its process, if it has one. */
async function inService(
  copy: Copy,
  call: (isContainer: boolean) => string[],
  use: (archiver: Archiver) => Promise<void>,
): Promise<void> {
  const { session, options, remote } = copy;
  const { unit, machine } = await locateService(session.client, remote.service, options);
  const { units } = await session.client.units({ names: [unit.name], text: true });
  const words = copyCommand(...call(units.some((one) => one.text?.includes("[X-Container]"))));

  await withReservation(session, unit, (id) =>
    use(
      startArchiver(
        copy,
        machine,
        unitCommandLine({ mode: "cp", unit: unit.name, id, hasTerminal: false, words }),
      ),
    ),
  );
}

function copyIn(copy: Copy, local: string): Promise<void> {
  const { name, kind, bytes, pack } = openSource(local);
  const path = posix.join(copy.remote.path, copy.remote.isDirectory ? "/" : "");
  return inService(
    copy,
    (isContainer) => [
      isContainer ? "receive_into_container" : "receive_path",
      path,
      name,
      kind,
      String(bytes),
    ],
    (receiver) => stream(copy, pack(), receiver, bytes),
  );
}

const copyOut = (copy: Copy, local: string): Promise<void> =>
  storeArchive(local, copy.remote.name, (unpack) =>
    copy.options.from === undefined
      ? inService(
          copy,
          (isContainer) => [isContainer ? "send_from_container" : "send_path", copy.remote.path],
          (sender) => stream(copy, sender, unpack()),
        )
      : readSaved(copy, copy.options.from, unpack),
  );

async function readSaved(copy: Copy, from: string, unpack: () => Archiver): Promise<void> {
  const { client } = copy.session;
  const { service, path } = copy.remote;

  // The data of a destroyed service can still be read, so the unit need not exist. A project stands for its only container.
  const [, only, another] = path === "/" ? [] : await expandProjects(client, [service], isProjectService);
  const { name } = parseUnitArgument(only === undefined || another !== undefined ? service : only);

  for await (const { machine, words } of readersOf(client, name, path, from)) {
    try {
      return await stream(copy, startArchiver(copy, machine, asRoot(words)), unpack());
    } catch (error) {
      if (!(error instanceof FlotillaError) || error.code !== "backup-no-snapshot") throw error;
    }
  }

  throw new FlotillaError("backup-no-snapshot", `no such snapshot: ${from}`, {
    hint: "run flotillactl backup list to see all snapshots",
  });
}

async function copyFiles(source: string, target: string, _: unknown, command: Command): Promise<void> {
  const options = command.optsWithGlobals<Options>();
  const [from, to] = [source, target].map(parseServicePath);
  const remote = from ?? to;
  if (!remote || (from && to)) {
    throw usageError(
      "exactly one of the paths must be SERVICE:PATH",
      "begin a local path that has a colon with ./",
    );
  }

  if ([source, target].some((path) => path === "-" || path === "")) {
    throw usageError(
      "the local path must name a file or directory",
      "for stdin and stdout, use flotillactl exec or run",
    );
  }

  if (to && options.from !== undefined) {
    throw usageError(
      "--from only copies out of a service",
      "copy the files to this computer first, and then into the service",
    );
  }

  if (from?.path === "/" && options.from === undefined) {
    throw usageError("cannot copy the root directory of a service", "specify a directory below it");
  }

  const copy = { session: await openSession(command), options, remote, bytes: 0 };
  logProgress();

  try {
    await (from ? copyOut(copy, target) : copyIn(copy, source));
  } catch (error) {
    if (copy.session.signal.aborted) {
      throw new FlotillaError("interrupted", "interrupted: the copy was not completed");
    }

    if (error instanceof FlotillaError && error.code !== "copy-failed") throw error;
    throw copyError(`cannot copy ${source} to ${target}: ${describeError(error)}`);
  }

  tell(`Copied ${source} to ${target} (${formatSize(copy.bytes)} transferred)`);
}

export function define(command: Command): void {
  command
    .argument("<source>", "local path, or SERVICE:PATH")
    .argument("<target>", "SERVICE:PATH, or local path")
    .option(
      "--from <origin>",
      "read saved data: a snapshot ID of backup list, latest, set-aside, or MACHINE:DIRECTORY of data list",
      parseOrigin,
    )
    .option("--machine <machine>", "for a global unit: the machine whose files to use")
    .addHelpText(
      "after",
      `
PATH is the path that the service sees. With --from, / stands for all its data.
If the target is a directory, the copy is placed inside it. A source that ends
in /. stands for the contents of that directory. Existing files are replaced.

A stopped or crashing service is reserved as for flotillactl run. You log in as
for flotillactl ssh, and need root or sudo on the machine.`,
    )
    .action(copyFiles);
}
