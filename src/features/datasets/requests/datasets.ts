import type { Command } from "../../../core/cluster/command.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import { supports } from "../../../core/format.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { asIf } from "../../../core/leader/requests/checks.ts";
import type { EvictionCause } from "../../../core/leader/requests/hooks.ts";
import { proposeInTurn, type RequestContext } from "../../../core/leader/requests/requests.ts";
import { isRunning } from "../../../core/reconcile/plan.ts";
import type { View } from "../../../core/schedule/view.ts";
import { storedUnits } from "../../../core/schedule/wanted.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import { instancesOf } from "../../replica-sets/options.ts";
import { type Dataset, findDataset } from "../decisions/directory-role.ts";
import {
  holdingData,
  lossesOfEviction,
  lossesOfMove,
  refuseLosses,
  whyWaiting,
} from "../decisions/placement-rule.ts";
import { archivedBy, isDerived } from "../options/data.ts";

/** @throws FlotillaError `dataset-not-found` */
export function datasetOf(view: View, unit: string): Dataset {
  const dataset = findDataset(view, unit);
  if (dataset) return dataset;
  throw new FlotillaError("dataset-not-found", `no such dataset: ${unit}`, {
    hint: "run flotillactl data list to see the datasets",
  });
}

/** Lets a service that waits for its newest data start without them. */
export const acceptDataLoss = ({ leader }: RequestContext, unit: string, key: string): Promise<void> =>
  proposeInTurn(leader, key, () => acceptLossCommand(leader.view, unit, key));

export const forgetDataset = ({ leader }: RequestContext, unit: string, key: string): Promise<void> =>
  proposeInTurn(leader, key, () => forgetCommand(leader, unit, key));

function acceptLossCommand(view: View, unit: string, key: string): Command {
  const command: Command = { kind: "accept-data-loss", unit };
  if (view.state.answers.has(key) || whyWaiting(view, unit) !== undefined) return command;
  datasetOf(view, unit);
  throw new FlotillaError("data-not-waiting", `${unit} is not waiting for a data loss to be accepted`, {
    hint: `run flotillactl why ${unit} to see its state`,
  });
}

function forgetCommand({ view, controllers }: Leader, unit: string, key: string): Command {
  const command: Command = { kind: "forget-dataset", unit };
  if (view.state.answers.has(key)) return command;
  if (view.state.replicaSets.has(unit)) {
    const instance = instancesOf(unit).find((name) => view.state.placements.has(name));
    if (instance === undefined) return command;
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
  if (!placement || (observed && !isRunning(observed))) return command;
  throw new FlotillaError("dataset-in-use", `${unit} may be running, so its dataset was not forgotten`, {
    hint: `run flotillactl stop ${unit} first`,
  });
}

const moveFirst = "move the service and its data first with flotillactl move";

/** @throws FlotillaError `data-loss` if a service would leave its newest data behind */
export function checkEviction(view: View, machine: MachineRecord, cause: EvictionCause): void {
  const placed = view.placedOn(machine.id);
  const drainFirst = `run flotillactl machine drain ${machine.address} first, which moves the data`;
  if (cause === "drain") refuseLosses(lossesOfMove(view, placed));
  else refuseLosses(lossesOfEviction(view, placed, machine), cause === "removal" ? drainFirst : moveFirst);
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

/** The cluster has one record of a service's backups, so a service with Data= can have no other backup or restore unit. */
export function refuseSecondBackupUnit(view: View, units: readonly Unit[]): void {
  if (!units.some(({ flotilla }) => flotilla.data ?? flotilla.backup ?? flotilla.restores)) return;
  const all = new Map([...storedUnits(view), ...units].map((unit) => [unit.name, unit]));
  for (const { name, flotilla } of all.values()) {
    const service = flotilla.restores ?? flotilla.backup?.of ?? "";
    if (isDerived(name) || !all.get(service)?.flotilla.data) continue;
    throw new FlotillaError(
      "backup-ambiguous",
      `${service} declares Data=, but ${name} also manages its data`,
      {
        at: service,
        hint: "to switch to Data=, first destroy the service's backup unit, timer and restore unit; data and snapshots are kept",
      },
    );
  }
}

/**
 * Refuses a restic repository that belongs to another unit. A unit that saves removes all locks in its repository, also those of
 * others. A repository in a secret file is not checked here: the unit itself looks for snapshots of others there.
 * @throws FlotillaError `backup-repository-taken`
 */
export function refuseSharedRepositories({ state, catalog }: View, units: readonly Unit[]): void {
  const savers = units.filter((unit) => repositoryOf(unit) !== undefined);
  if (savers.length === 0) return;
  const given = new Set(units.map(({ name }) => name));
  // An archive unit that its resubmitted service no longer has is about to be destroyed.
  const known = [...state.units.keys()].filter((name) => !given.has(archivedBy(name) ?? name));
  const users = new Map<string | undefined, string[]>();
  for (const unit of [...savers, ...known.flatMap((name) => catalog.get(name) ?? [])]) {
    const repository = repositoryOf(unit);
    if (repository !== undefined) users.set(repository, [...(users.get(repository) ?? []), unit.name]);
  }
  for (const unit of savers) {
    const { name } = unit;
    const owner = users.get(repositoryOf(unit))?.find((other) => other !== name);
    if (owner === undefined) continue;
    throw new FlotillaError(
      "backup-repository-taken",
      `${owner} already uses the backup repository of ${name}`,
      {
        at: name,
        hint: "use a separate repository for each service, such as a subdirectory or another prefix",
      },
    );
  }
}

const repositoryOf = ({ isTemplate, flotilla }: Unit): string | undefined =>
  isTemplate ? undefined : flotilla.backup?.repository;
