// Turns unit files from a user into the command that stores them. The units are parsed and checked, and features add
// their parts: generated units that go with their owner, such as a backup unit. All units of a request are accepted or
// refused together. Start at `submitUnits`; checks.ts has the core's checks.

import { FlotillaError, hasCode } from "../../../util/error.ts";
import type { CommandOf } from "../../cluster/command.ts";
import { nameMachines } from "../../cluster/machine-names.ts";
import type { Desired } from "../../cluster/state.ts";
import { isOnDemand, type Outcome } from "../../cluster/units.ts";
import { hooksOf } from "../../feature.ts";
import type { LeaseParameters } from "../../lease/bound.ts";
import { describeOutsider, describeSetup } from "../../lease/outsiders.ts";
import { leaseSlice } from "../../lease/paths.ts";
import { isRunning } from "../../reconcile/plan.ts";
import { isExclusive } from "../../schedule/exclusive.ts";
import { type ImplicitInstance, implicitInstances } from "../../schedule/implicit-instances.ts";
import type { View } from "../../schedule/view.ts";
import { ownersOfParts, possibleStrays, storedUnits, withUsers } from "../../schedule/wanted.ts";
import { parseWithDropIns, positionIn } from "../../unit/file.ts";
import { isPart, refuseEmpty, type Unit } from "../../unit/unit.ts";
import { stopOn } from "../decisions/status.ts";
import type { Leader } from "../leader.ts";
import {
  asIf,
  checkGroups,
  checkNewNames,
  checkUnit,
  mapAsIf,
  refuseOutgrown,
  refuseTakenClaims,
  warningsOfClaims,
} from "./checks.ts";
import { refuseUnplaceableExclusive } from "./exclusivity.ts";
import { canReload, changesInPlace, type GivenUnit, isChange, readGiven } from "./given-unit.ts";
import type { Preparation, Stage, Submission, UnitWarning } from "./hooks.ts";
import { refuseLongLists } from "./long-lists.ts";
import { warningsOfNamedUnits } from "./named-units.ts";
import { type Competitors, comingExclusive, refuseSecondRuns } from "./own-files.ts";
import { mapInTurns, timedCheck } from "./turns.ts";

/** The result for one submitted unit, with warnings for its author. */
export interface Submitted {
  readonly name: string;
  readonly outcome: Outcome;
  readonly warnings: readonly { readonly dropIn?: string; readonly line: number; readonly message: string }[];
}

export interface SubmitOptions {
  readonly desired: Desired | undefined;
  readonly replace: boolean;
  readonly acceptsDataLoss?: boolean | undefined;
  /** A step of a rollout or of its rollback. The definitions were judged together when it began. */
  readonly isStep?: boolean;
}

/** Checks submitted units, and has `agree` propose them together with their parts. If one is refused, all are. */
export async function submitUnits(
  leader: Leader,
  given: readonly GivenUnit[],
  options: SubmitOptions,
  agree: (command: CommandOf<"submit">, units: readonly Unit[]) => Promise<unknown>,
): Promise<readonly Submitted[]> {
  const { view } = leader;
  const { desired, replace } = options;
  const wanted = await mapInTurns(leader, given, (unit) => readGiven(view, unit));
  const submission: Submission = { leader, given, options, units: wanted };

  await mapInTurns(leader, wanted, (unit) => checkUnit(unit, desired, view.state.format));
  for (const unit of wanted) if (!options.isStep && isChange(view, unit)) refuseLongLists(unit);
  await checkStage("parsed", submission);

  await checkNewNames(leader, wanted);
  for (const unit of wanted) if (view.state.units.get(unit.name)?.text !== unit.text) refuseEmpty(unit);

  // New parts would restart a running unit, although its definition is the same.
  const keeps = await mapInTurns(
    leader,
    wanted,
    (unit) => canReload(leader, unit) || keepsParts(view, unit, replace && !isUp(leader, unit.name)),
  );
  const kept = new Set(wanted.filter((_, index) => keeps[index]));
  const preparations: Preparation[] = [];
  for (const { prepare } of hooksOf("requests")) {
    if (prepare) preparations.push(await prepare(submission, kept));
  }

  await timedCheck(leader, wanted, () => refuseTaken(view, wanted));
  await checkStage("prepared", submission);

  const parts = await mapInTurns(leader, wanted, (unit) => [
    ...partsFor(view, unit, kept.has(unit)),
    ...preparations.flatMap((one) => one.partsFor(unit)),
  ]);

  const units = [...parts.flat(), ...wanted];
  await timedCheck(leader, units, () => checkGroups(view, units));
  await checkStage("expanded", { ...submission, units });
  if (replace) await timedCheck(leader, units, () => refuseOutgrown(view, units));

  // Without `replace`, a known unit keeps its definition.
  const resulting = units.map((unit) => (replace ? unit : (view.catalog.get(unit.name) ?? unit)));
  await timedCheck(leader, units, () => refuseTakenClaims(view, resulting, desired));
  if (!options.isStep) await refuseFaults(leader, resulting);
  if ((desired ?? "launched") === "launched") {
    await timedCheck(leader, units, () => refuseUnplaceableExclusive(leader, resulting));
  }

  const affected = namesOf(
    resulting.filter((unit) => (desired ?? "inactive") !== "inactive" || isChange(view, unit)),
  );

  // A unit that is only submitted runs nowhere, and a script may prepare it before it stops the machine's own.
  const isWanted = (name: string): boolean =>
    (desired ?? view.state.units.get(name)?.desired ?? "inactive") !== "inactive";
  const coming = (): Competitors =>
    comingExclusive(
      leader,
      affected.filter((name) => [name, ...view.catalog.group(name)].some(isWanted)),
    );

  const takeovers = await refuseSecondRuns(
    leader,
    await timedCheck(leader, units, () => asIf(view, resulting, coming)),
    namesOf(wanted).filter((name) => !view.state.units.has(name)),
  );

  const command = await timedCheck(leader, units, () => submitCommand({ ...submission, units }));
  const outcomes = await agree(command, units);
  const asked = new Set(namesOf(wanted));
  const own = (outcomes as Omit<Submitted, "warnings">[]).filter(({ name }) => asked.has(name));

  // The units are stored by now, so a slow check can no longer refuse them.
  const ofState = await mapInTurns(leader, own, ({ name }) => warningsFor(view, name, false, asked)).catch(
    (error) => {
      if (!hasCode(error, "check-too-slow")) throw error;
      return own.map(() => [{ line: 1, message: `warnings may be missing, because ${error.message}` }]);
    },
  );

  return own.map((one, index) => {
    const found = [
      takeovers.get(one.name) ?? [],
      ...preparations.map(({ warnings }) => warnings.get(one.name) ?? []),
    ].flat();

    const named = found.map((text) => ({ line: 1, message: nameMachines(text, view.state.machines) }));
    return { ...one, warnings: [...(ofState[index] ?? []), ...named] };
  });
}

/** @throws FlotillaError `unit-file-invalid` */
async function refuseFaults(leader: Leader, units: readonly Unit[]): Promise<void> {
  const changed = units.filter((unit) => isChange(leader.view, unit));
  const names = new Set(namesOf(changed));

  await mapAsIf(leader, changed, changed, (unit, view) => {
    const fault = findingsFor(view, unit, true, names).find(({ isFault }) => isFault);
    if (fault) {
      throw new FlotillaError("unit-file-invalid", fault.message, {
        at: unit.name,
        hint: "nothing was changed",
      });
    }
  });
}

const findingsFor = (
  view: View,
  unit: Unit,
  isPlanned: boolean,
  submitted: ReadonlySet<string>,
): UnitWarning[] => [
  ...hooksOf("requests").flatMap((hooks) => hooks.warnings?.(view, unit, isPlanned) ?? []),
  ...warningsOfNamedUnits(view, unit, submitted),
];

async function checkStage(stage: Stage, submission: Submission): Promise<void> {
  for (const { checkSubmission } of hooksOf("requests")) {
    const check = checkSubmission?.[stage];
    if (check) await timedCheck(submission.leader, submission.units, () => check(submission));
  }
}

const namesOf = (units: readonly Unit[]): string[] => units.map(({ name }) => name);

function submitCommand(submission: Submission): CommandOf<"submit"> {
  const { leader, units, options } = submission;
  const { view } = leader;
  const { desired, replace, acceptsDataLoss = false } = options;

  const lossy = replace
    ? hooksOf("requests").flatMap((hooks) => hooks.checkReplacement?.(view, units, acceptsDataLoss) ?? [])
    : [];

  const changed = units.filter(
    (unit) =>
      (isChange(view, unit) && !changesInPlace(view, unit)) ||
      (desired === "launched" && !isOnDemand(unit.name) && !isUp(leader, unit.name)),
  );

  const keepsState = ({ name }: Unit): boolean =>
    desired === undefined || (desired === view.state.units.get(name)?.desired && isUp(leader, name));

  const reloadable = changed.filter((unit) => canReload(leader, unit) && keepsState(unit));
  const again = withUsers(view, namesOf(changed.filter((unit) => !reloadable.includes(unit))));
  const reloads = namesOf(reloadable).filter((name) => !again.includes(name));

  let command: CommandOf<"submit"> = {
    kind: "submit",
    units: units.map(({ name, text, hash, attachments: files }) => ({ name, text, hash, files })),
    replace,
    again,
    ...(reloads.length > 0 && { reloads }),
    wereGlobal: [
      ...namesOf(units.filter(({ name, fleet }) => view.catalog.globals.has(name) && !fleet.isGlobal)),
      ...possibleStrays(view, endedInstances(view, units)),
    ],
    ...(desired === undefined ? {} : { desired }),
  };

  for (const hooks of hooksOf("requests")) command = hooks.amend?.(command, submission, changed) ?? command;
  return lossy.length > 0 ? { ...command, lossy } : command;
}

/** The implicit instances that cease to be so with these definitions. */
function endedInstances(view: View, units: readonly Unit[]): ImplicitInstance[] {
  const before = [...implicitInstances(view.catalog).values()];

  // Also if there were none, because the new instances must be parsed while that can still be refused.
  const after = asIf(view, units, () => implicitInstances(view.catalog));
  return before.filter(({ unit }) => !after.has(unit.name));
}

/** Whether a unit runs or is starting, and is not about to stop, so that another start has nothing to do. */
export function isUp({ view, controllers }: Leader, name: string): boolean {
  const placement = view.state.placements.get(name);
  if (view.catalog.globals.has(name)) return true;

  // An unknown state counts as down: one start too many is better than none.
  const seen = placement && controllers.get(placement.machine)?.units?.of(name);
  return (
    seen !== undefined && isRunning(seen) && stopOn(view, name, placement?.machine ?? "", seen) !== "due"
  );
}

const describeLostSlice = (slice: string): string =>
  `this exclusive unit runs in ${leaseSlice} so that it can be fenced, and the limits of ${slice} do not apply; set limits on the unit itself`;

/** Warnings that depend on other units, such as those that make the unit `name` exclusive. */
export function warningsFor(
  view: View,
  name: string,
  isPlanned = false,
  submitted: ReadonlySet<string> = new Set(),
): Submitted["warnings"] {
  const { catalog } = view;
  const { lease } = view.state;
  const unit = catalog.get(name);
  if (!unit) return [];

  const whole = parseWithDropIns(name, unit.text, name, unit.attachments);
  const all = [
    ...findingsFor(view, unit, isPlanned, submitted),
    ...warningsOfClaims(view, name),
    ...(isExclusive(catalog, name) ? warningsOfExclusive(unit, lease) : []),
  ];

  return all.map(({ line, message }) => ({ ...positionIn(whole, line), message }));
}

/** An exclusive unit must not outlive its lease. */
function warningsOfExclusive({ outsiders, setup, slice }: Unit, lease: LeaseParameters): UnitWarning[] {
  const ofOutsiders = outsiders.flatMap((outsider) => {
    const message = describeOutsider(outsider);
    return message === undefined ? [] : [{ line: outsider.line, message }];
  });

  const ofSetup = setup ? [{ line: setup.line, message: describeSetup(lease) }] : [];
  const ofSlice = slice && { line: slice.line, message: describeLostSlice(slice.text) };
  return [...ofOutsiders, ...ofSetup, ...(ofSlice ? [ofSlice] : [])];
}

/**
 * An unchanged unit keeps its parts, because this version may generate different ones than the previous version. `renew` replaces
 * them anyway, unless the change must restart nothing.
 */
export const keepsParts = (view: View, unit: Unit, renew: boolean): boolean =>
  changesInPlace(view, unit) || (!renew && !isChange(view, unit));

/** The parts to submit with a unit. */
export const partsFor = (view: View, unit: Unit, areKept: boolean): Unit[] =>
  hooksOf("requests")
    .flatMap((hooks) => hooks.partsFor?.(unit) ?? [])
    .filter((part) => !(areKept && view.state.units.has(part.name)));

/** Refuses a part whose owner is not among these units. */
export function refuseParts(view: View, names: readonly string[]): void {
  const parts = names.filter(isPart);
  if (parts.length === 0) return;

  const named = new Set(names);
  const owners = ownersOfParts(storedUnits(view));
  for (const part of parts) {
    const owner = owners.get(part);
    if (owner !== undefined && named.has(owner)) continue;
    for (const hooks of hooksOf("requests")) hooks.checkSeparate?.(part, owner);
  }
}

/** `purpose` says what the part does, such as "holds the address". */
export const notSeparately = (code: string, part: string, purpose: string, owner: string): FlotillaError =>
  new FlotillaError(code, `${part} ${purpose} of ${owner} and cannot be managed separately`, {
    at: part,
    hint: `specify ${owner} instead`,
  });

/** Refuses units that claim a part, such as a volume or an address, that is taken. */
export function refuseTaken(view: View, units: readonly Unit[]): void {
  if (units.every(({ parts }) => parts.length === 0)) return;

  const claimants = new Map<string, string[]>();
  for (const { name, parts } of [...units, ...storedUnits(view)]) {
    for (const part of parts) claimants.set(part, [...(claimants.get(part) ?? []), name]);
  }

  for (const { name, parts } of units) {
    for (const part of parts) {
      const rival = claimants.get(part)?.find((other) => other !== name);
      for (const hooks of hooksOf("requests")) hooks.checkClaim?.(view, name, part, rival);
    }
  }
}
