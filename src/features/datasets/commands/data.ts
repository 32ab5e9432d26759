// The subcommands of `flotillactl data`, with which an operator lists datasets, accepts a loss, and imports, forgets or
// deletes data. Several of them give data up for good, so they check first and ask for consent. ../routes/data.ts has
// the endpoints.

import type { Command } from "commander";
import type { BodyOf, Client } from "../../../api/client/client.ts";
import { describeProblem } from "../../../api/contract/problem.ts";
import { addWaitOptions, timeoutMsOf, type WaitOptions } from "../../../cli/arguments/change-options.ts";
import { tellIfUnfinished, tellOnInterrupt, usageError } from "../../../cli/exit.ts";
import { askForMachine, callMachine } from "../../../cli/machines/names.ts";
import { addListing, type Listing } from "../../../cli/output/listing.ts";
import { logProgress, print, requireConsent, showProgress, tell } from "../../../cli/output/terminal.ts";
import { openSession, type Session } from "../../../cli/session.ts";
import { knownUnits } from "../../../cli/units/selection.ts";
import { expectGoal } from "../../../cli/units/wait.ts";
import { expectAbsent } from "../../../core/absence/workstation.ts";
import { isUnitName } from "../../../core/unit/name.ts";
import { formatSize, formatTimeSpan } from "../../../core/unit/values.ts";
import { FlotillaError, hasCode } from "../../../util/error.ts";
import { poolDirectory } from "../options/data.ts";
import type { DataDirectoryView, DatasetView } from "../routes/data.ts";
import { syncVolumeProblems } from "../routes/volume-problems.ts";
import { requestBackup } from "./backup-requests.ts";

/** Machines may need this long to measure or delete large directories. */
const directoriesMs = 600_000;

export const requestDatasets = (client: Client, name?: string) =>
  client.call("GET /v1/datasets", { query: { name }, serverWaitMs: directoriesMs });

export const requestDataUpgrade = (
  client: Client,
  name: string,
  body: BodyOf<"POST /v1/datasets/:name/upgrade">,
) => client.call("POST /v1/datasets/:name/upgrade", { path: { name }, body, serverWaitMs: directoriesMs });

export const requestDataDeletion = (
  client: Client,
  name: string,
  body: BodyOf<"POST /v1/datasets/:name/delete-directory">,
) =>
  client.call("POST /v1/datasets/:name/delete-directory", {
    path: { name },
    body,
    serverWaitMs: directoriesMs,
  });

interface Options {
  readonly yes?: boolean;
}

type Row = Omit<DatasetView, "directories"> & DataDirectoryView;

const sizeOf = ({ bytes }: DataDirectoryView): string => (bytes === null ? "-" : formatSize(bytes));

const locate = ({ path, machine }: DataDirectoryView): string =>
  `${path ?? "the directory"} on ${callMachine(machine)}`;

const unitNameOf = (given: string): string => (isUnitName(given) ? given : `${given}.service`);

/** Asks for named datasets one by one, so that they are measured in full, and no others are. */
async function findDatasets(client: Client, patterns: readonly string[]): Promise<readonly DatasetView[]> {
  const names = [...new Set(patterns.map(unitNameOf))];
  if (names.length === 0 || !names.every(isUnitName)) return (await requestDatasets(client)).datasets;

  // The listing reports every name that has no row.
  const find = (name: string) =>
    requestDatasets(client, name).then(
      ({ datasets }) => datasets,
      (error: unknown) => (hasCode(error, "dataset-not-found") ? [] : Promise.reject(error)),
    );

  return (await Promise.all(names.map(find))).flat();
}

const listing: Listing<Row> = {
  columns: {
    dataset: ({ name }) => name,
    state: ({ state }) => state,
    role: ({ role }) => role,
    machine: ({ machine }, isFull) => (isFull ? machine.id : (machine.name ?? machine.address)),
    path: ({ path }) => path ?? "-",
    age: ({ modifiedAt }) =>
      modifiedAt ? formatTimeSpan(Math.max(0, Date.now() - Date.parse(modifiedAt))) : "-",
    size: sizeOf,
    "max-loss": ({ maxDataLossMs }) => (maxDataLossMs === null ? "-" : formatTimeSpan(maxDataLossMs)),
  },
  fields: "dataset,state,role,machine,path,age,size",
  rows: async (client, patterns) => {
    const datasets = await findDatasets(client, patterns);
    return datasets.flatMap(({ directories, ...dataset }) =>
      directories.map((one) => ({ ...dataset, ...one })),
    );
  },
  unitOf: ({ name }) => name,
  order: ({ name, role, machine, path }) => `${name} ${role} ${machine.address} ${path}`,
  toJson: (row) => row,
  notes: (rows) => [...new Set(rows.flatMap(warningsOf))].map((warning) => `Warning: ${warning}`),
};

const describeOmitted = (paths: readonly string[]): string =>
  `device files are not replicated: ${paths.slice(0, 3).join(", ")}${paths.length > 3 ? ` and ${paths.length - 3} more` : ""}`;

function warningsOf(row: Row): string[] {
  const ofVolume = [...syncVolumeProblems(row.name, row.volume)].map(describeProblem);
  const isChecked = row.path !== null && !row.unchecked.some(({ machine }) => machine.id === row.machine.id);
  return [
    ...(row.waiting === null ? ofVolume : [row.waiting]),
    ...(isChecked && !row.isFound ? [`${locate(row)} was not found`] : []),
    ...(row.role === "newest" && row.omitted ? [describeOmitted(row.omitted)] : []),
    ...row.unchecked.map(({ problem }) => `the list may be incomplete: ${problem}`),
  ];
}

async function fetchDataset({ client }: Session, given: string): Promise<DatasetView> {
  const { datasets } = await requestDatasets(client, unitNameOf(given));
  return datasets[0] as DatasetView;
}

async function acceptLoss(given: string[], options: Options & WaitOptions, command: Command): Promise<void> {
  const session = await openSession(command);
  const names: string[] = [];

  // All consents come first, because one service may need another to start.
  for (const unit of given) names.push(await consentToLoss(session, unit, options));
  if (options.block) for (const name of names) await awaitStart(session, name, options);
}

/** Data are not given up while their machine is only cut off from the cluster. */
async function expectDataAbsent(session: Session, { name, directories, volume }: DatasetView): Promise<void> {
  const newestRoles = volume ? ["newest", "replica"] : ["newest"];
  const holders = directories
    .filter(({ role }) => newestRoles.includes(role))
    .map(({ machine }) => machine.id);
  await expectAbsent(
    session,
    ({ id }) => holders.includes(id),
    `the newest data of ${name} are probably intact`,
  );
}

async function consentToLoss(session: Session, given: string, options: Options): Promise<string> {
  const dataset = await fetchDataset(session, given);
  const { name, waiting } = dataset;
  if (waiting === null) {
    throw new FlotillaError("data-not-waiting", `${name} is not waiting for a data loss to be accepted`, {
      hint: `run flotillactl why ${name} to see its state`,
    });
  }

  await expectDataAbsent(session, dataset);
  tell(`Warning: ${waiting.split(";")[0]}`);
  await requireConsent(`Start ${name} without its newest data`, options.yes, session.signal);
  await session.client.call("POST /v1/datasets/:name/accept-loss", { path: { name } });
  print(`Data loss accepted for ${name}`);

  return name;
}

async function awaitStart(session: Session, name: string, options: WaitOptions): Promise<void> {
  const [unit] = await knownUnits(session.client, [name]);
  const goal = unit?.desired === "launched" ? "launched" : "loaded";
  const timeoutMs = timeoutMsOf(options);

  const started = expectGoal(session, {
    names: [name],
    implied: unit?.desired === "inactive" ? [name] : [],
    goal,
    timeoutMs,
    isPatient: true,
    onReached: (_, reached) => {
      if (reached?.machine) print(`Unit ${name} ${goal} on ${callMachine(reached.machine)}`);
    },
  });

  await tellOnInterrupt(`the start of ${name} continues in the background`, started);
}

/** Records that the files on a machine are the data of a service that has not run yet. */
export async function chooseData(name: string, given: string, command: Command): Promise<void> {
  const { client } = await openSession(command);
  const machine = await askForMachine(client, given);
  await client.call("POST /v1/datasets/:name/import", { path: { name }, body: { machine: machine.id } });
  print(`${name} will start on ${callMachine(machine)}, with the files that are there`);
}

export async function importData(
  given: string,
  options: Options & WaitOptions,
  command: Command,
): Promise<void> {
  const session = await openSession(command);
  const { name, directories, volume } = await fetchDataset(session, given);
  if (volume) {
    return print(`${name} has a synchronous volume; to move its data, change DataStandby= and apply it`);
  }

  // After a failed import, the newest data are also listed at their former place.
  const candidates = directories.filter(({ role }) => role === "newest");
  const newest = candidates.find((one) => !isInPool(one)) ?? candidates[0];
  if (newest && isInPool(newest)) return print(`${name} is already in the pool: ${locate(newest)}`);

  const size = newest?.bytes ? ` (${sizeOf(newest)})` : "";
  await requireConsent(
    `Stop ${name} while its data${size} are copied into the pool`,
    options.yes,
    session.signal,
  );

  logProgress();
  showProgress(`checking the pools for ${name}`);
  await requestDataUpgrade(session.client, name, { intoPool: true });

  const [unit] = await knownUnits(session.client, [name]);
  if (unit?.desired !== "launched") return print(`The data of ${name} move into the pool at its next start`);
  if (!options.block) return print(`Importing ${name}`);

  await tellIfUnfinished(
    `the import of ${name} continues in the background`,
    awaitImport(session, name, options),
  );

  print(`Imported ${name} into the pool`);
  const after = (await fetchDataset(session, name)).directories;
  for (const one of after) {
    if (one.role === "set-aside") print(`Kept ${locate(one)}; flotillactl data delete removes it`);
  }

  for (const one of directories) {
    if (one.role === "replica" && !after.some(({ path }) => path === one.path)) {
      print(`The former replica ${locate(one)} is no longer used; delete it on that machine`);
    }
  }
}

const isInPool = ({ path }: DataDirectoryView): boolean => path?.startsWith(`${poolDirectory}/`) ?? false;

/** A failover needs a snapshot from the new place, so the import ends with one. */
async function awaitImport(session: Session, name: string, options: WaitOptions): Promise<void> {
  const timeoutMs = timeoutMsOf(options);
  const wait = { names: [name], goal: "launched", timeoutMs, isPatient: true } as const;
  await expectGoal(session, wait);

  showProgress(`taking the first snapshot of ${name}`);
  await requestBackup(session.client, { unit: name, do: "run", limitS: 3600 });
}

async function forget(given: string, options: Options, command: Command): Promise<void> {
  const session = await openSession(command);
  const dataset = await fetchDataset(session, given);
  const { name, directories } = dataset;

  if (dataset.state !== "orphaned") {
    await expectDataAbsent(session, dataset);
  }

  const question = `${name} may then start with an old directory, a snapshot or no data. Forget its dataset`;
  await requireConsent(question, options.yes, session.signal);
  await session.client.call("DELETE /v1/datasets/:name", { path: { name } });
  print(`Dataset ${name} forgotten`);
  for (const directory of directories) if (directory.isFound) print(`Kept ${locate(directory)}`);
}

async function remove(
  given: string,
  machine: string | undefined,
  path: string | undefined,
  options: Options & { readonly dryRun?: boolean },
  command: Command,
): Promise<void> {
  if (machine !== undefined && path === undefined) {
    throw usageError("the path is missing", `run flotillactl data list ${given} to see the directories`);
  }

  const session = await openSession(command);
  const dataset = await fetchDataset(session, given);
  const { name } = dataset;
  const id = machine === undefined ? undefined : (await askForMachine(session.client, machine)).id;
  const selected = id === undefined ? allDirectories(dataset) : [oneDirectory(dataset, id, path)];

  if (options.dryRun || !options.yes) {
    for (const one of selected) print(`Would delete ${locate(one)} (${one.role}, ${sizeOf(one)})`);
  }

  if (options.dryRun) return;

  await requireConsent("Delete this data permanently", options.yes, session.signal);
  for (const one of selected) {
    showProgress(`deleting ${locate(one)}`);

    const request = requestDataDeletion(session.client, name, {
      machine: one.machine.id,
      path: one.path ?? "",
    });

    await tellOnInterrupt(`the deletion of ${locate(one)} continues in the background`, request).catch(
      unlessGone,
    );
    print(`Deleted ${locate(one)}`);
  }

  if (id !== undefined) return;
  await session.client.call("DELETE /v1/datasets/:name", { path: { name } });
  print(`Dataset ${name} forgotten; backups in an external repository are kept`);
}

/** Every machine lists a directory on shared storage, and the first deletion removes it for all of them. */
function unlessGone(error: unknown): void {
  if (!hasCode(error, "directory-not-found")) throw error;
}

function allDirectories({ name, state, unchecked, directories }: DatasetView): DataDirectoryView[] {
  if (state !== "orphaned") {
    throw new FlotillaError("dataset-in-use", `${name} still exists, so nothing was deleted`, {
      hint: `destroy the unit first, or delete a single directory: flotillactl data delete ${name} MACHINE PATH`,
    });
  }

  if (unchecked[0]) {
    throw new FlotillaError("machine-away", `nothing was deleted: ${unchecked[0].problem}`, {
      hint: "try again when the machine is reachable, or remove it from the cluster",
    });
  }

  const found = directories.filter(({ isFound }) => isFound);
  if (found.length > 0) return found;

  throw new FlotillaError("directory-not-found", `no directory of ${name} was found`, {
    hint: `if its volume is not mounted, start the mount unit; otherwise run flotillactl data forget ${name}`,
  });
}

function oneDirectory(dataset: DatasetView, id: string, path: string | undefined): DataDirectoryView {
  const { name, state, directories } = dataset;
  const hint = `run flotillactl data list ${name} to see the directories`;
  const found = directories.find((one) => one.isFound && one.machine.id === id && one.path === path);
  if (!found) {
    throw new FlotillaError(
      "directory-not-found",
      `directory ${path} of ${name} was not found on that machine`,
      {
        hint,
      },
    );
  }

  if (state === "orphaned" || (found.role !== "newest" && found.role !== "replica")) return found;

  throw new FlotillaError("dataset-in-use", `${name} needs ${locate(found)}, so it was not deleted`, {
    hint,
  });
}

export function define(command: Command): void {
  const change = (name: string, description: string, units = "<unit>", yesAlso = ""): Command =>
    command
      .command(name)
      .description(description)
      .argument(units, "service name")
      .option("-y, --yes", `do not ask for confirmation${yesAlso}`);

  addListing(
    command
      .command("list")
      .description("list datasets with their newest data, replicas and set-aside directories"),
    listing,
  );

  addWaitOptions(
    change("accept-loss", "allow a waiting service to start without its newest data", "<unit...>"),
  ).action(acceptLoss);

  addWaitOptions(
    change(
      "import",
      "move the data of a service into the pool, or import those of a Compose project; it is down meanwhile",
      "<unit>",
      ", and prefer the machine's version of a file that differs",
    ),
  ).action(importData);

  change("forget", "remove the record of a dataset and keep its files").action(forget);
  change("delete", "delete one directory of a dataset, or all data of a destroyed service")
    .argument("[machine]", "name, address or ID of the machine that holds the directory")
    .argument("[path]", "directory, as shown by data list")
    .option("--dry-run", "print the directories that would be deleted")
    .action(remove);
}
