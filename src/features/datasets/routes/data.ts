// The endpoints behind `flotillactl data`. The view of a dataset combines the cluster's record with the directories
// that the machines report at that moment. A directory is deleted only if no unit still uses it.

import { z } from "zod";
import { instant, machineRef, type Of, revision, unitName } from "../../../api/contract/common.ts";
import { revisionAnswer } from "../../../api/contract/unit.ts";
import {
  confirmed,
  type Leading,
  machineRefOf,
  revisionAfter,
  revisionOf,
} from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { nameMachines } from "../../../core/cluster/machine-names.ts";
import { outcomesOf } from "../../../core/cluster/units.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { submitUnits } from "../../../core/leader/requests/submit.ts";
import { formatSize } from "../../../core/unit/values.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { linkTo } from "../controller/link.ts";
import { type Dataset, isInPool, roleOf, userOf } from "../decisions/layout.ts";
import { maxDataLossMs } from "../decisions/loss-limit.ts";
import { whyWaiting } from "../decisions/placement.ts";
import { poolDirectory, volumeNameIn } from "../options/data.ts";
import { instancesOf } from "../options/replica-set.ts";
import { acceptDataLoss, datasetOf, forgetDataset, recordImport, volumeCopiesOf } from "../requests.ts";
import type { Detail } from "../scripts/storage.ts";
import { volumeStatus } from "./volume-status.ts";

const dataDirectory = z.strictObject({
  role: z
    .enum(["newest", "replica", "snapshots", "superseded", "set-aside"])
    .describe(
      "`replica`: the snapshots on the standby; `snapshots`: snapshots on another machine; `superseded`: left by a lossless " +
        "move, and deleted automatically; `set-aside`: may hold writes that exist nowhere else",
    ),
  machine: machineRef,
  path: z.string().nullable().describe("null if unknown"),
  isFound: z
    .boolean()
    .describe("false if the directory is on record, but was not found or could not be checked"),
  bytes: z.number().nullable().describe("null if not measured"),
  modifiedAt: instant.nullable(),
  omitted: z
    .array(z.string())
    .optional()
    .describe("device files that are not replicated, quoted for the shell"),
});

const datasetView = z.strictObject({
  name: unitName.describe("the service"),
  state: z
    .enum(["in-use", "unused", "waiting", "orphaned"])
    .describe("`unused`: the service is not placed; `orphaned`: the service was destroyed"),
  waiting: z.string().nullable().describe("why the service is waiting for its data"),
  maxDataLossMs: z.number().nullable().describe("null if there is no limit"),
  volume: volumeStatus.optional(),
  directories: z.array(dataDirectory),
  unchecked: z
    .array(z.strictObject({ machine: machineRef, problem: z.string() }))
    .describe("machines whose directories could not be listed"),
});

/** A week of snapshots takes about a second to measure, and a machine measures one dataset at a time. */
const MEASURED_MAX = 3;

const datasetsQuery = z.object({
  name: unitName
    .optional()
    .describe(
      `default: all datasets; if there are more than ${MEASURED_MAX}, their btrfs snapshots are not measured`,
    ),
});

const datasetsAnswer = z.strictObject({ revision, datasets: z.array(datasetView) });

const deleteDataRequest = z.strictObject({
  machine: z.string().min(1).describe("the machine ID"),
  path: z.string().min(1).describe("a directory of the dataset, as listed"),
});

const upgradeDataRequest = z.strictObject({
  intoPool: z.boolean().default(false).describe("also move the data into the pool"),
  dryRun: z.boolean().default(false).describe("only check the request"),
});

export type DatasetView = Of<typeof datasetView>;
export type DataDirectoryView = Of<typeof dataDirectory>;

export const dataRoutes = [
  route("GET /v1/datasets", "operate", {
    summary: "List datasets, with their directories and sizes on each machine",
    query: datasetsQuery,
    answer: datasetsAnswer,
    handle: async ({ leading, query: { name } }) => {
      const { newestData, replicaSets } = leading.leader.view.state;
      const names = name === undefined ? [...newestData.keys(), ...replicaSets.keys()].sort() : [name];
      const detail = names.length > MEASURED_MAX ? "overview" : "list";
      const datasets = await Promise.all(names.map((unit) => viewDataset(leading, unit, detail)));
      return { ...revisionOf(leading), datasets };
    },
  }),
  route("POST /v1/datasets/:name/accept-loss", "operate", {
    summary: "Let a waiting service start without its latest data",
    answer: revisionAnswer,
    handle: ({ leading, path, key }) =>
      revisionAfter(leading, acceptDataLoss(leading.requests, path.name, key)),
  }),
  route("POST /v1/datasets/:name/import", "operate", {
    summary: "Record that a machine has the data of a new service, which then starts there",
    body: z.strictObject({ machine: z.string().describe("the machine's ID") }),
    answer: revisionAnswer,
    handle: ({ leading, path, body, key }) =>
      revisionAfter(leading, recordImport(leading.requests, path.name, body.machine, key)),
  }),
  route("POST /v1/datasets/:name/upgrade", "operate", {
    summary: "Derive the backup and restore units of a service with Data= again, which restarts it",
    body: upgradeDataRequest,
    answer: revisionAnswer.extend({ warnings: z.array(z.string()) }),
    handle: async ({ leading, path, body, key }) => {
      const warnings = upgrade(leading, path.name, body, key);
      return { ...(await revisionAfter(leading, warnings)), warnings: await warnings };
    },
  }),
  route("POST /v1/datasets/:name/delete-directory", "admin", {
    summary: "Delete one directory of a dataset from a machine",
    body: deleteDataRequest,
    answer: revisionAnswer,
    handle: ({ leading, path, body, key }) =>
      revisionAfter(leading, deleteDirectory(leading, path.name, body.machine, body.path, key)),
  }),
  route("DELETE /v1/datasets/:name", "admin", {
    summary: "Forget a dataset; its files stay on the machines",
    answer: revisionAnswer,
    handle: ({ leading, path, key }) =>
      revisionAfter(leading, forgetDataset(leading.requests, path.name, key)),
  }),
];

async function upgrade(
  { leader, requests }: Leading,
  name: string,
  { intoPool, dryRun }: Of<typeof upgradeDataRequest>,
  key: string,
): Promise<string[]> {
  const unit = leader.view.catalog.get(name);
  if (!unit?.flotilla.data) {
    throw new FlotillaError("dataset-unmanaged", `${name} is not a single service with Data=`, {
      hint: "run flotillactl data list to see the datasets; replica sets keep their own directories",
    });
  }

  if (intoPool) await expectRoomInPool(leader, name);
  const given = [{ name, text: unit.text }];
  const options = { desired: undefined, replace: true, renewal: { intoPool } };

  const submitted = dryRun
    ? await submitUnits(leader, given, options, async (command) => outcomesOf(leader.view.state, command))
    : await requests.submit(given, options, key);
  return submitted.flatMap(({ warnings }) => warnings.map(({ message }) => message));
}

/** The service is down while its data are copied, so a copy that cannot succeed must not begin. */
async function expectRoomInPool(leader: Leader, name: string): Promise<void> {
  const { machine, paths } = leader.view.state.newestData.get(name) ?? {};
  if (machine === undefined || !paths || isInPool(paths)) return;

  const link = linkTo(leader, machine);
  const question = `space ${poolDirectory}`;
  const freeBytes = Number((await link.lookAhead([], [], [question]))?.answers?.get(question));
  if (Number.isNaN(freeBytes)) {
    throw new FlotillaError("pool-missing", `cannot find the free space of a pool on machine ${machine}`, {
      hint: "nothing was changed; if the machine has no pool, set pool in cluster.toml and run flotillactl bootstrap",
    });
  }

  const bytes = (await link.listData(paths)).find(({ path }) => path === paths.directory)?.bytes ?? 0;
  if (bytes > 0.9 * freeBytes) {
    throw new FlotillaError(
      "pool-full",
      `${name} has ${formatSize(bytes)} of data, and the pool on machine ${machine} has ${formatSize(freeBytes)} free`,
      {
        hint: "nothing was changed; raise the size of the pool in cluster.toml, and run flotillactl bootstrap",
      },
    );
  }
}

async function deleteDirectory(
  leading: Leading,
  unit: string,
  machine: string,
  path: string,
  key: string,
): Promise<void> {
  const { view } = leading.leader;
  const { paths, isMarked } = datasetOf(view, unit);

  const copy = (await volumeCopiesOf(leading.leader, unit)).find(
    (one) => one.machine === machine && one.path === path,
  );

  if (copy?.remove) {
    await confirmed(leading);
    if (view.state.units.has(unit) && (copy.role === "newest" || copy.role === "replica")) {
      throw inUse(path, machine, unit);
    }

    leading.leader.clients.expectWaiting(key);
    return copy.remove();
  }

  // Without a backup or restore unit, the directory is only a guess from the service's file.
  if (!paths || !isMarked) {
    throw new FlotillaError("dataset-unmanaged", `the cluster does not manage the files of ${unit}`, {
      hint: `delete them manually, then run flotillactl data forget ${unit}`,
    });
  }

  const link = linkTo(leading.leader, machine);
  const found = (await link.listData(paths, "overview")).find((one) => one.path === path);

  // A deposed leader does not know where the service runs now.
  await confirmed(leading);
  if (!found || roleOf(datasetOf(view, unit), machine, found) === undefined) {
    throw new FlotillaError(
      "directory-not-found",
      `${path} on machine ${machine} is not a directory of ${unit}`,
      {
        hint: `run flotillactl data list ${unit} to see its directories`,
      },
    );
  }

  const user = userOf(view, unit, machine, found);
  if (user !== undefined) throw inUse(path, machine, user);

  leading.leader.clients.expectWaiting(key);
  await link.deleteData(paths.directory, found);

  const { placementNumber } = found;
  if (
    view.state.newestData
      .get(unit)
      ?.lostWrites?.some((one) => one.machine === machine && one.stay === placementNumber)
  ) {
    await leading.leader.propose({ kind: "lost-writes-located", unit, stay: placementNumber, path: null });
  }
}

const inUse = (path: string, machine: string, user: string): FlotillaError =>
  new FlotillaError(
    "dataset-in-use",
    `${path} on machine ${machine} is in use by ${user} and was not deleted`,
  );

/** Combines the record of a dataset with the directories that the machines report now. */
async function viewDataset(leading: Leading, name: string, detail: Detail): Promise<DatasetView> {
  const { view } = leading.leader;
  const { machines, units, placements, replicaSets } = view.state;
  const dataset = datasetOf(view, name);
  const set = replicaSets.get(name);
  const services = set ? instancesOf(name) : [name];
  const unchecked: DatasetView["unchecked"][number][] = [];

  const asked =
    dataset.isMarked || volumeNameIn(dataset.paths?.directory)
      ? [...machines.keys()].sort()
      : [dataset.machine];

  const lists = asked.map((id) =>
    directoriesOn(leading, dataset, id, detail).catch((error: unknown) => {
      unchecked.push({
        machine: machineRefOf(leading, id),
        problem: nameMachines(describeError(error), machines),
      });
      return [];
    }),
  );

  const copies = (await volumeCopiesOf(leading.leader, name)).map(({ machine, remove, ...copy }) => ({
    ...copy,
    machine: machineRefOf(leading, machine),
    isFound: remove !== undefined,
    modifiedAt: null,
  }));

  const volume = leading.leader.syncVolumes.statusOf(name);

  // The images of a volume stand for the directory inside it.
  const isInVolume = (path: string | null | undefined): boolean => volumeNameIn(path ?? "") !== undefined;
  const found = [...(await Promise.all(lists)).flat().filter(({ path }) => !isInVolume(path)), ...copies];

  const onRecord = (role: "newest" | "replica", id?: string, path?: string): DataDirectoryView[] =>
    id === undefined || isInVolume(path) || found.some((one) => one.role === role && one.machine.id === id)
      ? []
      : [
          {
            role,
            machine: machineRefOf(leading, id),
            path: path ?? null,
            isFound: false,
            bytes: null,
            modifiedAt: null,
          },
        ];

  const waiting = volume?.state === "waiting" ? volume.problem : whyWaiting(view, name);
  const isLossless = set || (volume && view.catalog.get(name)?.flotilla.maxDataLossMs === undefined);
  const limitMs = isLossless ? 0 : maxDataLossMs(view, name);
  const idle = services.some((unit) => units.has(unit)) ? "unused" : "orphaned";

  return {
    name,
    state: waiting ? "waiting" : services.some((unit) => placements.has(unit)) ? "in-use" : idle,
    ...(volume && { volume }),
    waiting: waiting ? nameMachines(waiting, machines) : null,
    maxDataLossMs: Number.isFinite(limitMs) ? limitMs : null,
    directories: [
      ...onRecord("newest", dataset.machine, dataset.paths?.directory),
      ...onRecord("replica", dataset.copy?.machine, dataset.paths?.repository),
      ...(dataset.replicas ?? []).flatMap((id) => onRecord("replica", id, set?.directory)),
      ...found,
    ],
    unchecked,
  };
}

async function directoriesOn(
  leading: Leading,
  dataset: Dataset,
  id: string,
  detail: Detail,
): Promise<DataDirectoryView[]> {
  const found = dataset.paths ? await linkTo(leading.leader, id).listData(dataset.paths, detail) : [];
  return found.flatMap((directory) => {
    const { path, bytes, modifiedMs, omitted } = directory;
    const role = roleOf(dataset, id, directory);
    const modifiedAt = modifiedMs === null ? null : new Date(modifiedMs).toISOString();

    return role
      ? [
          {
            role,
            machine: machineRefOf(leading, id),
            path,
            isFound: true,
            bytes,
            modifiedAt,
            ...(omitted && { omitted }),
          },
        ]
      : [];
  });
}
