import type { MetadataChange, Order } from "../../../core/cluster/command.ts";
import { supports } from "../../../core/format.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { refuseTakenPortsOn } from "../../../core/leader/requests/port-checks.ts";
import { asIf } from "../../../core/leader/requests/submit-checks.ts";
import { isRunning } from "../../../core/reconcile/plan.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import { instancesOf } from "../../replica-sets/options/primary.ts";
import { refuseSeatRemoval } from "../../replica-sets/requests/replica-sets.ts";
import { type Dataset, findDataset } from "../decisions/directory-role.ts";
import { whyWaiting } from "../decisions/placement-rule.ts";
import { holdingData, lossesOfEviction, lossesOfMove, refuseLosses } from "../decisions/planned-loss.ts";

/** @throws FlotillaError `dataset-not-found` */
export function datasetOf(view: View, unit: string): Dataset {
  const dataset = findDataset(view, unit);
  if (dataset) return dataset;
  throw new FlotillaError("dataset-not-found", `no such dataset: ${unit}`, {
    hint: "run flotillactl data list to see the datasets",
  });
}

export function acceptLossCommand(view: View, unit: string, key: string): Order {
  const order: Order = { kind: "accept-data-loss", unit };
  if (view.state.answers.has(key) || whyWaiting(view, unit) !== undefined) return order;
  datasetOf(view, unit);
  throw new FlotillaError("data-not-waiting", `${unit} is not waiting for a data loss to be accepted`, {
    hint: `run flotillactl why ${unit} to see its state`,
  });
}

export function forgetCommand({ view, controllers }: Leader, unit: string, key: string): Order {
  const order: Order = { kind: "forget-dataset", unit };
  if (view.state.answers.has(key)) return order;
  if (view.state.replicaSets.has(unit)) {
    const instance = instancesOf(unit).find((name) => view.state.placements.has(name));
    if (instance === undefined) return order;
    throw new FlotillaError(
      "dataset-in-use",
      `${instance} may be running, so its dataset was not forgotten`,
      {
        hint: `run flotillactl unload '${unit.replace("@.service", "@*")}' first`,
      },
    );
  }
  datasetOf(view, unit);
  const placement = view.state.placements.get(unit);
  const observed = controllers.get(placement?.machine ?? "")?.units?.of(unit);
  if (!placement || (observed && !isRunning(observed))) return order;
  throw new FlotillaError("dataset-in-use", `${unit} may be running, so its dataset was not forgotten`, {
    hint: `run flotillactl stop ${unit} first`,
  });
}

export function drainCommand(
  view: View,
  machine: string,
  isDrained: boolean,
  acceptsDataLoss: boolean,
): Order {
  const order = { kind: "set-drained", machine, isDrained } as const;
  if (!isDrained) return order;
  if (acceptsDataLoss) return { ...order, acceptsDataLoss };
  refuseLosses(lossesOfMove(view, view.placedOn(machine)));
  return order;
}

export function removeCommand(view: View, id: string): Order {
  const machine = view.state.machines.get(id);
  refuseSeatRemoval(view, id);
  if (machine?.status === "up" && !machine.isRemoving)
    refuseLosses(
      lossesOfEviction(view, view.placedOn(id), { ...machine, isRemoving: true }),
      `run flotillactl machine drain ${machine.address} first, which moves the data`,
    );
  return { kind: "remove-machine", machine: id };
}

const moveFirst = "move the service and its data first with flotillactl move";

export function metadataCommand(view: View, changes: readonly MetadataChange[]): Order {
  for (const id of new Set(changes.map(({ machine }) => machine))) {
    const machine = view.state.machines.get(id);
    if (!machine) continue;
    const metadata = { ...machine.metadata };
    for (const { key, value } of changes.filter((change) => change.machine === id))
      metadata[key] = value ?? machine.enrolledMetadata[key] ?? "";
    refuseLosses(lossesOfEviction(view, view.placedOn(id), { ...machine, metadata }), moveFirst);
    refuseTakenPortsOn(view, { ...machine, metadata });
  }
  return { kind: "set-metadata", changes };
}

/**
 * Returns the services that these new definitions would evict from the machine with their data.
 * @throws FlotillaError `data-loss` if there are any, unless `isAccepted`
 */
export function checkReplacement(view: View, units: readonly Unit[], isAccepted: boolean): string[] {
  const { state, catalog } = view;
  const affected = holdingData(view, [...new Set(units.map(({ name }) => catalog.group(name)))].flat());
  if (affected.length === 0) return [];
  const losses = asIf(view, units, () =>
    affected.flatMap((unit) => {
      const machine = state.machines.get(view.homeOf(unit) ?? "");
      return machine ? lossesOfEviction(view, [unit], machine) : [];
    }),
  );
  if (!isAccepted)
    refuseLosses(losses, `${moveFirst}, or use flotillactl start --replace --accept-data-loss`);
  return supports(state, "datasets") ? losses.map(({ unit }) => unit) : [];
}
