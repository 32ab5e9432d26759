// Turns a user's request for a rollback or a rollout into a command. A rollout is checked as a whole before its first
// step, so that it does not stop halfway at a definition that the cluster would refuse. `stepsOf` chooses the order of
// its units. The hooks also mark which units of an ordinary submission are to be verified.

import type { Command, CommandOf } from "../../core/cluster/command.ts";
import type { Answer, Definition, Desired } from "../../core/cluster/state.ts";
import { hooksOf } from "../../core/feature.ts";
import { awaitedBy } from "../../core/leader/awaited-units.ts";
import { servingStatusOn } from "../../core/leader/decisions/status.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { asIf, mapAsIf, refuseUnloadable, refuseUnstartable } from "../../core/leader/requests/checks.ts";
import {
  type GivenUnit,
  isChange,
  readGiven,
  refuseNewFaults,
} from "../../core/leader/requests/given-unit.ts";
import type { RequestHooks } from "../../core/leader/requests/hooks.ts";
import {
  bytesOf,
  listBriefly,
  refuseOversized,
  SHRINK_HINT,
} from "../../core/leader/requests/large-submissions.ts";
import {
  type RequestContext,
  requestSubmission,
  restartCommand,
} from "../../core/leader/requests/requests.ts";
import { type Submitted, submitUnits, warningsFor } from "../../core/leader/requests/submit.ts";
import { mapInTurns, timedCheck } from "../../core/leader/requests/turns.ts";
import { isRunning } from "../../core/reconcile/plan.ts";
import { isGlobalLoadedOn } from "../../core/schedule/fleet-rules.ts";
import type { View } from "../../core/schedule/view.ts";
import { parseUnitName } from "../../core/unit/name.ts";
import { ownedBy, type Unit } from "../../core/unit/unit.ts";
import { FlotillaError } from "../../util/error.ts";
import { isDerived } from "../datasets/options/data.ts";
import { previousOf, revisionNotFound, revisionsOf } from "./state/revisions.ts";
import type { RolloutPlan, RolloutStep } from "./state/rollouts.ts";

interface Rollback {
  readonly name: string;
  /** The revision number. By default, the previous revision. */
  readonly to?: number | undefined;
  /** The unit that has this revision, if it is another one. A template gets the revision of an instance. */
  readonly of?: string | undefined;
}

/** Rolls units back atomically. Their desired states do not change. */
export async function requestRollback(
  context: RequestContext,
  units: readonly Rollback[],
  key: string,
): Promise<void> {
  const { view } = context.leader;

  // A retry would select other revisions, because the previous ones are current by then. It gets the stored answer.
  const given = view.state.answers.has(key) ? [] : units.map((unit) => formerUnit(view, unit));
  await requestSubmission(context, given, { desired: undefined, replace: true }, key);
}

/**
 * The earlier definition, in the form of a submission. Only the leader can build it, because it includes secrets.
 * @throws FlotillaError `unit-not-found`, `revision-not-found`
 */
function formerUnit({ state }: View, { name, to, of = name }: Rollback): GivenUnit {
  const record = state.units.get(of);
  if (!record) throw new FlotillaError("unit-not-found", `no such unit: ${of}`);

  const revisions = revisionsOf(state, record);
  const found = to === undefined ? previousOf(revisions) : revisions.find(({ number }) => number === to);
  if (!found) throw revisionNotFound(of, to, revisions);

  const { text, files = [] } = found.contents;
  return { name, text, files };
}

type RolloutRequest =
  | { readonly units: readonly GivenUnit[]; readonly acceptDataLoss?: boolean | undefined }
  | { readonly rollback: readonly Rollback[] }
  | { readonly restart: readonly string[] };

interface BegunRollout {
  /** Undefined if no unit differs. */
  readonly name: string | undefined;
  readonly units: readonly Submitted[];
}

export async function requestRollout(
  { leader, expectSpace }: RequestContext,
  request: RolloutRequest,
  key: string,
): Promise<BegunRollout> {
  const { view, propose, inTurn } = leader;
  const nameIn = (answer: Answer): string => resultOf(answer) as string;

  // A retry would select other revisions, because the rollout has already changed some units.
  const first = view.state.answers.get(key);
  if (first) return { name: nameIn(first), units: [] };

  if ("units" in request) expectSpace(0);
  if ("restart" in request) {
    await refuseUnstartable(leader, [], request.restart);
    return inTurn(async () => ({
      name: nameIn(await propose(rollingRestartCommand(leader, request.restart), key)),
      units: [],
    }));
  }

  const given = "units" in request ? request.units : request.rollback.map((unit) => formerUnit(view, unit));
  if ("units" in request) await refuseNewFaults(leader, given);
  await refuseUnloadable(leader, given);
  for (const { beforeSubmit } of hooksOf("requests")) if (beforeSubmit) await beforeSubmit(leader, given);
  await refuseUnstartable(leader, given);

  return inTurn(async () => {
    const { command, units } = await planRelease(
      leader,
      given,
      "units" in request && !!request.acceptDataLoss,
    );

    return { name: command && nameIn(await propose(command, key)), units };
  });
}

interface Release {
  /** Undefined if no unit differs. */
  readonly command: Command | undefined;
  readonly bytes: number;
  readonly units: readonly Submitted[];
  /** What all steps together submit. */
  readonly submitted: readonly Unit[];
}

/**
 * The command to roll out these definitions, with the warnings about them. It refuses whatever a replacement of all units at once
 * would refuse.
 */
export async function planRelease(
  leader: Leader,
  given: readonly GivenUnit[],
  acceptsDataLoss: boolean,
): Promise<Release> {
  const { view } = leader;
  const options = { desired: undefined, replace: true, acceptsDataLoss };
  let submitted: readonly Unit[] = [];

  await submitUnits(leader, given, options, async (_, units) => {
    submitted = units;
    return [];
  });

  const units = (await mapInTurns(leader, given, (unit) => readGiven(view, unit))).filter((unit) =>
    isChange(view, unit),
  );

  const indexes = new Map<string, number>();
  const contents: Definition[] = [];

  const indexOf = ({ text, hash, files = [] }: Definition): number => {
    const key = JSON.stringify([text, files]);
    const index = indexes.get(key) ?? contents.push({ text, hash, ...(files.length > 0 && { files }) }) - 1;
    indexes.set(key, index);
    return index;
  };

  const changes = await mapInTurns(leader, units, ({ name, text, hash, attachments: files }) => {
    const known = view.state.units.get(name);
    return [name, { ...(known && { from: indexOf(known) }), to: indexOf({ text, hash, files }) }] as const;
  });

  const plan = {
    changes: Object.fromEntries(changes),
    contents,
    ...(acceptsDataLoss && { acceptsDataLoss }),
  };

  const wereGlobal = new Set(view.catalog.globals);
  const begin = () => (units.length > 0 ? beginCommand(leader, units, plan, wereGlobal) : undefined);
  const command = await timedCheck(leader, submitted, () => asIf(view, units, begin));

  const results = await mapAsIf(
    leader,
    units,
    units,
    ({ name }, planned): Submitted => ({
      name,
      outcome: view.state.units.has(name) ? "replaced" : "created",
      warnings: warningsFor(planned, name, true),
    }),
  );

  return {
    command,
    units: results,
    submitted,
    bytes: command ? await checkSize(leader, command, submitted) : 0,
  };
}

/** Refuses a rollout that does not fit into the log, or that would stop at a step that does not. Returns the size of the command. */
async function checkSize(
  leader: Leader,
  command: CommandOf<"rollout-begin">,
  submitted: readonly Unit[],
): Promise<number> {
  const bytes = bytesOf(command);
  refuseOversized(bytes, `the rollout of ${command.plan.name}`, SHRINK_HINT);

  const byName = new Map(submitted.map((unit) => [unit.name, unit]));
  await mapInTurns(leader, command.steps, ({ units }) => {
    const names = units.flatMap((name) => [name, ...ownedBy(byName.get(name))]);
    const definitions = names.map((name) => [byName.get(name)?.text, byName.get(name)?.attachments]);
    refuseOversized(bytesOf(definitions), `the change of ${listBriefly(units)}`, SHRINK_HINT);
  });

  return bytes;
}

/** @throws FlotillaError as restartCommand */
function rollingRestartCommand(leader: Leader, names: readonly string[]): Command {
  const { view } = leader;
  restartCommand(view, names);

  const units = names.flatMap((name) => view.catalog.get(name) ?? []);
  return beginCommand(leader, units, { changes: {}, contents: [] }, view.catalog.globals);
}

function beginCommand(
  leader: Leader,
  units: readonly Unit[],
  plan: Pick<RolloutPlan, "changes" | "contents" | "acceptsDataLoss">,
  wereGlobal: ReadonlySet<string>,
): CommandOf<"rollout-begin"> {
  const { state } = leader.view;
  const names = units.map(({ name }) => name);
  const launched = units.filter(({ name }) => state.units.get(name)?.desired === "launched");

  const prerequisites = [...new Set(launched.flatMap(({ name }) => awaitedBy(leader.view, name)))]
    .filter((unit) => !names.includes(unit))
    .map((unit) => ({ unit, hash: state.units.get(unit)?.hash ?? "" }));

  const templates = names
    .map(parseUnitName)
    .flatMap(({ name, isTemplate, template }) => (isTemplate ? name : (template ?? [])));

  const name = templates[0] ?? names[0] ?? "";
  return {
    kind: "rollout-begin",
    plan: { ...plan, name, units: names, prerequisites },
    steps: stepsOf(leader, units, wereGlobal),
  };
}

/** Templates come first, and then the units that are down, so that as many as possible serve. */
function stepsOf(
  { view, controllers, situation }: Leader,
  units: readonly Unit[],
  wereGlobal: ReadonlySet<string>,
): RolloutStep[] {
  const { state, catalog } = view;

  const isDownOn = (unit: string, machine = state.placements.get(unit)?.machine ?? ""): boolean => {
    const status = servingStatusOn(situation(), unit, machine);

    // A machine that a new leader has not reached yet may well run the unit.
    if (status.state === "unknown") return controllers.get(machine)?.phase !== "connecting";
    return status.state === "failed" || status.state === "completed" || state.ailments.has(unit);
  };

  const step = (names: readonly string[], machine?: string): RolloutStep => ({
    units: names,
    ...(machine !== undefined && { machine }),
    ...(names.every((name) => isDownOn(name, machine)) && { wasDown: true }),
  });

  const groups = new Map<string, string[]>();
  const steps: RolloutStep[] = [];
  for (const { name, fleet, flotilla, isTemplate, runsOnce } of units) {
    const isRolled = fleet.isGlobal && wereGlobal.has(name) && !isTemplate && !runsOnce;
    const machines = isRolled
      ? [...state.machines.values()].filter((on) => isGlobalLoadedOn(view, name, on))
      : [];
    steps.push(...machines.map(({ id }) => step([name], id)));

    // The instances of a replica set restart in their own order.
    const key = isTemplate ? "" : (flotilla.primary?.template ?? catalog.group(name)[0] ?? name);
    if (machines.length === 0) groups.set(key, [...(groups.get(key) ?? []), name]);
  }

  const rankOf = ({ units: [first = ""], wasDown }: RolloutStep): number =>
    catalog.get(first)?.isTemplate ? 0 : wasDown ? 1 : 2;

  const all = [...[...groups.values()].map((names) => step(names)), ...steps];
  all.sort((a, b) => rankOf(a) - rankOf(b));

  // If every unit is down, their failures are the only evidence about the new revision.
  return all.every(({ wasDown }) => wasDown) ? all.map(({ wasDown: _, ...plain }) => plain) : all;
}

/**
 * The changed units that are running or already being verified, and are to keep running. A unit cannot be rolled back if it
 * becomes or stops being global, or if its volume or addresses change, because its previous parts are removed at once.
 */
function unitsToVerify(
  { view, controllers }: Leader,
  changed: readonly Unit[],
  desired: Desired | undefined,
): string[] {
  const runsOn = (name: string, machine: string): boolean =>
    isRunning({ active: controllers.get(machine)?.units?.of(name).active });

  const canRollBack = ({ name, fleet, parts }: Unit): boolean => {
    const record = view.state.units.get(name);
    if (record?.desired !== "launched" || (desired ?? "launched") !== "launched") return false;

    const isGlobal = view.catalog.globals.has(name);
    if (isGlobal !== fleet.isGlobal) return false;
    if (view.catalog.get(name)?.parts.join() !== parts.join()) return false;

    // A rollback would leave the derived units with the new declaration.
    const derived = ownedBy(view.catalog.get(name)).filter(isDerived);
    if (derived.some((part) => changed.some((unit) => unit.name === part))) return false;
    if (record.trial !== undefined) return true;
    if (isGlobal) return [...view.state.machines.keys()].some((machine) => runsOn(name, machine));

    const placement = view.state.placements.get(name);
    return placement !== undefined && runsOn(name, placement.machine);
  };

  return changed.filter(canRollBack).map(({ name }) => name);
}

export const hooks: RequestHooks = {
  amend: (command, { leader, options: { replace, desired } }, changed) => {
    const onTrial = replace ? unitsToVerify(leader, changed, desired) : [];
    return onTrial.length > 0 ? { ...command, onTrial } : command;
  },
  division: {
    // Verified units are rolled back together. That includes an unchanged one, as after a restart.
    inseparable: ({ onTrial = [] }) => onTrial,
    restrict: ({ onTrial = [], ...command }, isIncluded) =>
      onTrial.some(isIncluded) ? { ...command, onTrial: onTrial.filter(isIncluded) } : command,
  },
};
