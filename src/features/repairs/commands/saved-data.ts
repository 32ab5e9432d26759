// `flotillactl cp --from` reads files from an earlier state of a service's data: a snapshot, or a directory that was
// left on a machine. This file finds the places that may have them, and builds the command that sends the files from
// each.

import type { Client } from "../../../api/client/client.ts";
import type { MachineView } from "../../../api/contract/machine.ts";
import { usageError } from "../../../cli/exit.ts";
import { callMachine, findMachine } from "../../../cli/machines/names.ts";
import { tell } from "../../../cli/output/terminal.ts";
import { FlotillaError } from "../../../util/error.ts";
import { requestBackup } from "../../datasets/commands/backup-requests.ts";
import { chooseSnapshot } from "../../datasets/decisions/restore.ts";
import type { DatasetView } from "../../datasets/routes/data.ts";
import type { SavedPath } from "../decisions/saved-path.ts";
import { copyCommand, resticCopyCommand } from "../scripts/copy.ts";

/** A command that sends the files, unless its machine lacks the snapshot. */
interface Reader {
  readonly machine: MachineView;
  readonly words: readonly string[];
}

const isSnapshot = (from: string): boolean => /^(latest|[0-9a-f]{4,64})$/.test(from);

export function parseOrigin(from: string): string {
  if (isSnapshot(from) || from === "set-aside" || from.indexOf(":/") > 0) return from;

  throw usageError(
    `invalid value for --from: ${from}`,
    "specify a snapshot ID, latest, set-aside or MACHINE:DIRECTORY",
  );
}

/** The ways to read a path of a service from the origin `from`, in the order in which to try them. */
export async function* readersOf(
  client: Client,
  name: string,
  path: string,
  from: string,
): AsyncGenerator<Reader> {
  const saved = await client.call("GET /v1/units/:name/saved-path", { path: { name }, query: { path } });
  const [{ machines }, { datasets }] = await Promise.all([
    client.machines(),
    client.call("GET /v1/datasets", { query: { name: saved.dataset }, serverWaitMs: 60_000 }),
  ]);

  for (const { machine, problem } of datasets.flatMap(({ unchecked }) => unchecked)) {
    tell(`Warning: cannot search ${callMachine(machine)}: ${problem}`);
  }

  const directories = datasets.flatMap((dataset) => directoriesOf(dataset, machines));
  if (!isSnapshot(from)) {
    const { machine, root } = chooseDirectory(directories, machines, from, saved.dataset);
    yield { machine, words: copyCommand("send_saved", root, pathBelow(root, saved)) };
    return;
  }

  const list = (unit: string) => requestBackup(client, { unit, do: "list" });
  const latest = from === "latest" ? chooseSnapshot((await list(saved.dataset)).snapshots, from) : undefined;
  if (latest) tell(`Reading snapshot ${latest.id} of ${latest.time}`);

  const id = latest?.id ?? from;
  for (const { machine, root } of directories.filter(hasBtrfsSnapshots)) {
    yield { machine, words: copyCommand("send_btrfs", root, id, pathBelow(root, saved)) };
  }

  for (const by of saved.repositories) {
    const { machine, snapshots } = await list(by);
    if (snapshots.some((one) => one.id.startsWith(id) || id.startsWith(one.id))) {
      yield {
        machine: findMachine(machines, machine.id),
        words: resticCopyCommand(by, id, saved.directory + saved.rest),
      };
    }
  }
}

interface Directory {
  readonly machine: MachineView;
  readonly root: string;
  readonly role: string;
}

const directoriesOf = ({ directories }: DatasetView, machines: readonly MachineView[]): Directory[] =>
  directories.flatMap(({ machine, path, role, isFound }) =>
    isFound && path !== null ? { machine: findMachine(machines, machine.id), root: path, role } : [],
  );

const hasBtrfsSnapshots = ({ root }: Directory): boolean => root.endsWith(".copies");

function chooseDirectory(
  all: readonly Directory[],
  machines: readonly MachineView[],
  from: string,
  dataset: string,
): Directory {
  const setAside = all.filter((one) => one.role === "set-aside" && !hasBtrfsSnapshots(one));
  const colon = from.indexOf(":/");
  const named = colon < 0 ? undefined : findMachine(machines, from.slice(0, colon));

  const [only, another] = named
    ? all.filter(({ machine, root }) => machine.id === named.id && root === from.slice(colon + 1))
    : setAside;

  const choices = setAside.map(({ machine, root }) => `--from ${machine.name ?? machine.id}:${root}`);
  const hint =
    choices.length > 0 ? `specify ${choices.join(" or ")}` : `see flotillactl data list ${dataset}`;

  // The path in a notification is reused when the service returns to that machine.
  if (only?.role === "newest") {
    tell(`Warning: ${from} has the current data of ${dataset}; for set-aside data, ${hint}`);
  }

  if (only && !another) return only;
  if (another) throw usageError(`${dataset} has several set-aside directories`, hint);

  throw new FlotillaError(
    "directory-not-found",
    `found no ${named ? `directory ${from}` : "set-aside data"} of ${dataset}`,
    { hint },
  );
}

/** Copies beside the service's own directory are from before it became part of a mounted dataset. */
function pathBelow(root: string, { directory, rest, isMounted }: SavedPath): string {
  const isPlain = !isMounted || root.replace(/\.(before-[^/]*|copies)$/, "") === directory;
  return isPlain ? rest : directory + rest;
}
