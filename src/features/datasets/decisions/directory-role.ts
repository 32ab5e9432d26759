import type { View } from "../../../core/schedule/view.ts";
import { isBelow } from "../../../core/unit/values.ts";
import { machineOfPrimary } from "../../replica-sets/decisions/assignments.ts";
import { instancesOf } from "../../replica-sets/options.ts";
import type { NewestData } from "../state/newest-data.ts";
import { declaredPaths } from "./protection.ts";

export type DirectoryRole = "newest" | "replica" | "snapshots" | "superseded" | "set-aside";

/** The record of a service's data, or that of a replica set in the same terms. */
export interface Dataset extends NewestData {
  /** The machines of a replica set's standbys. */
  readonly replicas?: readonly string[];
}

export function findDataset({ state }: View, name: string): Dataset | undefined {
  const set = state.replicaSets.get(name);
  if (!set) return state.newestData.get(name);
  const all = Object.values(set.seats).map((seat) => seat.machine);
  const machine = machineOfPrimary(set) ?? all[0] ?? "";
  return {
    machine,
    address: state.machines.get(machine)?.address ?? "",
    stay: Number.POSITIVE_INFINITY,
    isMarked: true,
    staleStay: null,
    paths: { directory: set.directory },
    replicas: all.filter((other) => other !== machine),
  };
}

interface Found {
  readonly kind: "data" | "set-aside" | "snapshots";
  readonly path: string;
  readonly stay: number;
}

/** The role of a directory that was found on `machine`; undefined if nothing shows that it belongs to the dataset. */
export function roleOf(dataset: Dataset, machine: string, { kind, stay }: Found): DirectoryRole | undefined {
  if (kind === "snapshots")
    return [dataset.copy?.machine, dataset.fallback?.copy.machine].includes(machine)
      ? "replica"
      : "snapshots";
  // On shared storage, every machine sees the newest data.
  if (kind === "data" && (machine === dataset.machine || stay >= dataset.stay)) return "newest";
  if (kind === "data" && dataset.replicas?.includes(machine)) return "replica";
  if (kind === "data" && stay === 0) return undefined;
  const isSuperseded = dataset.superseded?.some((one) => one.machine === machine && one.stay === stay);
  return isSuperseded ? "superseded" : "set-aside";
}

/** Returns the unit that still needs a directory of the dataset of `unit`. */
export function userOf(view: View, unit: string, machine: string, found: Found): string | undefined {
  const { units, placements, newestData } = view.state;
  const dataset = findDataset(view, unit);
  const role = dataset && roleOf(dataset, machine, found);
  const isHere = placements.get(unit)?.machine === machine && found.kind !== "set-aside";
  const exists = (dataset?.replicas ? instancesOf(unit) : [unit]).some(
    (name) => units.has(name) || placements.has(name),
  );
  if (exists && (role === "newest" || role === "replica" || isHere)) return unit;
  const overlaps = (path: string | undefined) =>
    path !== undefined &&
    (isBelow(path, found.path) || isBelow(found.path, path) || found.path === `${path}.copies`);
  return [...new Set([...units.keys(), ...newestData.keys()])].find((other) => {
    if (other === unit || other.endsWith(".mount")) return false;
    const {
      directory,
      repository,
      mounts = [],
    } = declaredPaths(view, other) ?? newestData.get(other)?.paths ?? {};
    const state = view.catalog.get(other)?.ownState.map(({ text }) => text) ?? [];
    return [directory, repository, ...mounts, ...state].some(overlaps);
  });
}
