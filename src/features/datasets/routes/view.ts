import { type Leading, machineRefOf } from "../../../api/routes/leading.ts";
import { nameMachines } from "../../../core/cluster/machine-names.ts";
import { describeError } from "../../../util/error.ts";
import { instancesOf } from "../../replica-sets/options.ts";
import { linkTo } from "../controller/datasets.ts";
import { type Dataset, roleOf } from "../decisions/directory-role.ts";
import { whyWaiting } from "../decisions/placement-rule.ts";
import { maxDataLossMs } from "../decisions/protection.ts";
import { datasetOf } from "../requests/datasets.ts";
import type { DataDirectoryView, DatasetView } from "./data.ts";

/** Combines the record of a dataset with the directories that the machines report now. */
export async function viewDataset(leading: Leading, name: string): Promise<DatasetView> {
  const { view } = leading.leader;
  const { machines, units, placements, replicaSets } = view.state;
  const dataset = datasetOf(view, name);
  const set = replicaSets.get(name);
  const services = set ? instancesOf(name) : [name];
  const unchecked: DatasetView["unchecked"][number][] = [];
  const asked = dataset.isMarked ? [...machines.keys()].sort() : [dataset.machine];
  const lists = asked.map((id) =>
    directoriesOn(leading, dataset, id).catch((error: unknown) => {
      unchecked.push({
        machine: machineRefOf(leading, id),
        problem: nameMachines(describeError(error), machines),
      });
      return [];
    }),
  );
  const found = (await Promise.all(lists)).flat();
  const onRecord = (role: "newest" | "replica", id?: string, path?: string): DataDirectoryView[] =>
    id === undefined || found.some((one) => one.role === role && one.machine.id === id)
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
  const waiting = whyWaiting(view, name);
  const limitMs = set ? 0 : maxDataLossMs(view, name);
  const idle = services.some((unit) => units.has(unit)) ? "unused" : "orphaned";
  return {
    name,
    state: services.some((unit) => placements.has(unit)) ? "in-use" : waiting ? "waiting" : idle,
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

async function directoriesOn(leading: Leading, dataset: Dataset, id: string): Promise<DataDirectoryView[]> {
  const found = dataset.paths ? await linkTo(leading.leader, id).listData(dataset.paths) : [];
  return found.flatMap((directory) => {
    const { path, bytes, modifiedMs } = directory;
    const role = roleOf(dataset, id, directory);
    const modifiedAt = modifiedMs === null ? null : new Date(modifiedMs).toISOString();
    return role ? [{ role, machine: machineRefOf(leading, id), path, isFound: true, bytes, modifiedAt }] : [];
  });
}
