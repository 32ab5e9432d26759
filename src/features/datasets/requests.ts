// Many requests can cost a user data: a new definition may evict a service from the machine that has them, and two
// services may share a backup repository. This file refuses such requests, and carries out those that give the user's
// consent, such as `data accept-loss`. `hooks` shows where the core calls each check. requests/storage.ts chooses where
// the data of a new service lie.

import { refuseIfReached } from "../../core/absence/members.ts";
import type { Command } from "../../core/cluster/command.ts";
import type { MachineRecord } from "../../core/cluster/state.ts";
import { hooksOf } from "../../core/feature.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { asIf } from "../../core/leader/requests/checks.ts";
import { isChange } from "../../core/leader/requests/given-unit.ts";
import type {
  EvictionCause,
  Preparation,
  RequestHooks,
  Submission,
} from "../../core/leader/requests/hooks.ts";
import { proposeInTurn, type RequestContext } from "../../core/leader/requests/requests.ts";
import { notSeparately } from "../../core/leader/requests/submit.ts";
import { mapInTurns } from "../../core/leader/requests/turns.ts";
import { addedWaitS } from "../../core/lease/tolerance.ts";
import { isRunning } from "../../core/reconcile/plan.ts";
import type { View } from "../../core/schedule/view.ts";
import { storedUnits } from "../../core/schedule/wanted.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { FlotillaError } from "../../util/error.ts";
import { noteBeforeDestroy } from "./controller/newest-data.ts";
import { checkPasswords } from "./controller/passwords.ts";
import { type Dataset, type DirectoryRole, findDataset } from "./decisions/layout.ts";
import {
  lossesOfEviction,
  lossesOfMove,
  moveHint,
  refuseLosses,
  unitsWithData,
  whyWaiting,
} from "./decisions/placement.ts";
import { refuseMissingPassword } from "./options/backup.ts";
import { archivedBy, isDerived } from "./options/data.ts";
import { instancesOf } from "./options/replica-set.ts";
import { checkExistingFiles, chooseDataStorage } from "./requests/storage.ts";
import { warningsOfDelay, warningsOfMissingLimit, warningsOfState } from "./requests/warnings.ts";
import { derivedUnitsFor } from "./scripts/derived-units.ts";
import { dataDelayFields } from "./state/delay.ts";

/** The image of a synchronous volume on one machine. */
export interface VolumeCopy {
  readonly machine: string;
  readonly role: DirectoryRole;
  readonly path: string;
  readonly bytes: number | null;
  /** Undefined if the image was not found. */
  readonly remove: (() => Promise<void>) | undefined;
}

declare module "../../core/leader/requests/hooks.ts" {
  interface RequestHooks {
    /** The command that lets a service start, if it waits for a copy of its synchronous volume. */
    acceptVolumeLoss?(leader: Leader, unit: string): Command | undefined;
    volumeCopies?(leader: Leader, unit: string): Promise<VolumeCopy[]>;
  }
}

export const volumeCopiesOf = async (leader: Leader, unit: string): Promise<VolumeCopy[]> =>
  (await Promise.all(hooksOf("requests").map((hooks) => hooks.volumeCopies?.(leader, unit) ?? []))).flat();

/** @throws FlotillaError `dataset-not-found` */
export function datasetOf(view: View, unit: string): Dataset {
  const dataset = findDataset(view, unit);
  if (dataset) return dataset;

  throw new FlotillaError("dataset-not-found", `no such dataset: ${unit}`, {
    hint: "run flotillactl data list to see the datasets",
  });
}

/** A repeated request gets its first answer. @throws FlotillaError `machine-alive` */
async function expectDataUnreachable(leader: Leader, unit: string, key: string): Promise<void> {
  const { newestData, answers, units } = leader.view.state;
  const dataset = newestData.get(unit);
  const machine = (dataset?.unseen ?? dataset)?.machine;
  if (machine !== undefined && units.has(unit) && !answers.has(key)) {
    await refuseIfReached(leader, machine, `the newest data of ${unit} are probably intact`);
  }
}

/** Lets a service that waits for its newest data start without them. */
export async function acceptDataLoss({ leader }: RequestContext, unit: string, key: string): Promise<void> {
  await expectDataUnreachable(leader, unit, key);

  await proposeInTurn(
    leader,
    key,
    () =>
      hooksOf("requests")
        .map((hooks) => hooks.acceptVolumeLoss?.(leader, unit))
        .find(Boolean) ?? acceptLossCommand(leader.view, unit, key),
  );
}

export async function forgetDataset({ leader }: RequestContext, unit: string, key: string): Promise<void> {
  await expectDataUnreachable(leader, unit, key);
  await proposeInTurn(leader, key, () => forgetCommand(leader, unit, key));
}

export const recordImport = (
  { leader }: RequestContext,
  unit: string,
  machine: string,
  key: string,
): Promise<void> => proposeInTurn(leader, key, () => ({ kind: "import-dataset", unit, machine }));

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
  if (cause === "metadata") {
    refuseLosses(lossesOfEviction(view, placed, machine), moveFirst);
    return;
  }

  // `machine remove` has no option for consent.
  const consent = cause === "removal" ? "flotillactl machine drain --accept-data-loss" : undefined;
  const losses = lossesOfMove(view, placed);
  refuseLosses(losses, moveHint(losses, consent));
}

/**
 * Returns the services that these new definitions would evict from the machine with their data.
 * @throws FlotillaError `data-loss` if there are any, unless `isAccepted`
 */
export function checkReplacement(view: View, units: readonly Unit[], isAccepted: boolean): string[] {
  const { state, catalog } = view;
  const affected = unitsWithData(view, [...new Set(units.map(({ name }) => catalog.group(name)))].flat());
  if (affected.length === 0) return [];

  const losses = asIf(view, units, () =>
    affected.flatMap((unit) => {
      const machine = state.machines.get(view.homeOf(unit) ?? "");
      return machine ? lossesOfEviction(view, [unit], machine) : [];
    }),
  );

  if (!isAccepted) {
    refuseLosses(losses, `${moveFirst}, or use flotillactl start --replace --accept-data-loss`);
  }

  return losses.map(({ unit }) => unit);
}

/** The cluster has one record of a service's backups, so a service with Data= can have no other backup or restore unit. */
function refuseSecondBackupUnit(view: View, units: readonly Unit[]): void {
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
 * Refuses a restic repository that belongs to another unit.
 * A repository in a secret file is not checked here: the unit itself looks for snapshots of others there.
 * @throws FlotillaError `backup-repository-taken`
 */
export function refuseSharedRepositories({ state, catalog }: View, units: readonly Unit[]): void {
  const backupUnits = units.filter((unit) => repositoryOf(unit) !== undefined);
  if (backupUnits.length === 0) return;

  const given = new Set(units.map(({ name }) => name));

  // An archive unit that its resubmitted service no longer has is about to be destroyed.
  const known = [...state.units.keys()].filter((name) => !given.has(archivedBy(name) ?? name));
  const users = new Map<string | undefined, string[]>();
  for (const unit of [...backupUnits, ...known.flatMap((name) => catalog.get(name) ?? [])]) {
    const repository = repositoryOf(unit);
    if (repository !== undefined) users.set(repository, [...(users.get(repository) ?? []), unit.name]);
  }

  for (const unit of backupUnits) {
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

declare module "../../core/leader/requests/submit.ts" {
  interface SubmitOptions {
    /** Derives the units of Data= again, although the definitions are unchanged. */
    readonly renewal?: { readonly intoPool: boolean };
  }
}

export const hooks: RequestHooks = {
  beforeSubmit: checkPasswords,
  listsOf: ({ ownState }) => ({ "state directories and volumes": ownState }),
  prepare,
  checkSubmission: {
    prepared: ({ leader, units }) => refuseSecondBackupUnit(leader.view, units),
    expanded: ({ leader, units }) => refuseSharedRepositories(leader.view, units),
  },
  checkReplacement,
  amend: (command, { leader, units }) => {
    const delayed = new Set(units.filter((unit) => getsDataDelay(leader.view, unit)).map(({ name }) => name));
    const { state } = leader.view;
    const delayReductionS = addedWaitS(state.lease);
    const fields = dataDelayFields({ hasDataDelay: true, delayReductionS });

    return {
      ...command,
      units: command.units.map((unit) => (delayed.has(unit.name) ? { ...unit, ...fields } : unit)),
    };
  },
  warnings: (view, unit, isPlanned) => [
    ...warningsOfState(view.catalog, unit, isPlanned),
    ...warningsOfDelay(view, unit),
    ...warningsOfMissingLimit(view, unit),
  ],
  checkSeparate: (part, owner) => {
    if (owner !== undefined && isDerived(part)) {
      throw notSeparately("data-part", part, "manages the data", owner);
    }
  },
  beforeDestroy: noteBeforeDestroy,
  checkEviction,
};

async function prepare(
  { leader, units, options: { renewal } }: Submission,
  kept: ReadonlySet<Unit>,
): Promise<Preparation> {
  const storages = await chooseDataStorage(
    leader,
    units,
    renewal ? new Set() : kept,
    renewal?.intoPool ?? false,
  );

  await checkExistingFiles(leader, units, storages);
  await mapInTurns(leader, units, (unit) => isChange(leader.view, unit) && refuseMissingPassword(unit));
  return {
    partsFor: (unit) => {
      const storage = storages.get(unit.name);
      return storage ? derivedUnitsFor(unit, storage) : [];
    },
    warnings: new Map([...storages].flatMap(([name, { warning }]) => (warning ? [[name, warning]] : []))),
  };
}

/** Only data that are declared now get the default delay, so that an upgrade changes and restarts nothing. */
const getsDataDelay = ({ state, catalog }: View, { name, flotilla }: Unit): boolean =>
  state.lease.failoverDelayMs === undefined &&
  flotilla.data !== undefined &&
  catalog.get(name)?.flotilla.data === undefined;
