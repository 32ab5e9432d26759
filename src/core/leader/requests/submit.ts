import { isRestored } from "../../../features/datasets/decisions/last-backup.ts";
import { maxDataLossMs } from "../../../features/datasets/decisions/protection.ts";
import { refuseMissingPassword } from "../../../features/datasets/options/backup.ts";
import { isDerived } from "../../../features/datasets/options/data.ts";
import {
  chooseDataStorage,
  warningsOfExistingFiles,
} from "../../../features/datasets/requests/data-storage.ts";
import { checkReplacement } from "../../../features/datasets/requests/datasets.ts";
import { warningsOfState } from "../../../features/datasets/requests/state-warnings.ts";
import { isUpstreamOf } from "../../../features/proxy/decisions/upstreams.ts";
import { portFor } from "../../../features/proxy/options/upstream.ts";
import { checkRoutes, warningsOfRoutes } from "../../../features/proxy/requests/route-checks.ts";
import { checkReplicaSets } from "../../../features/replica-sets/requests/replica-sets.ts";
import { checkVolume } from "../../../features/volumes/requests/volumes.ts";
import type { CommandOf } from "../../cluster/command.ts";
import type { Desired } from "../../cluster/state.ts";
import type { Outcome } from "../../cluster/units.ts";
import { supports } from "../../format.ts";
import type { LeaseParameters } from "../../lease/bound.ts";
import { describeOutsider, describeSetup } from "../../lease/outsiders.ts";
import { leaseSlice } from "../../lease/paths.ts";
import { isRunning } from "../../reconcile/plan.ts";
import { failoverDelayMs, isExclusive } from "../../schedule/exclusive.ts";
import type { View } from "../../schedule/view.ts";
import { parseUnitName } from "../../unit/name.ts";
import { ownedBy, type Unit } from "../../unit/unit.ts";
import { refuseEmpty } from "../../unit/unloadable.ts";
import { parseWithDropIns, positionIn } from "../../unit/with-drop-ins.ts";
import type { Leader } from "../leader.ts";
import { type GivenUnit, isChange, isReworded, predecessorsOf, readGiven } from "./given-unit.ts";
import { refusePackagedNames } from "./packaged-units.ts";
import { keepsParts, partsFor, refuseSecondKeeper, refuseTaken } from "./parts.ts";
import { refuseTakenPorts } from "./port-checks.ts";
import { withUsers } from "./restart.ts";
import { checkGroups, checkUnit, refuseOutgrown, refuseSharedRepositories } from "./submit-checks.ts";
import { mapInTurns, TURN_SERVICES, TURN_UNITS } from "./turns.ts";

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
  /** Derives the units of Data= again, although the definitions are unchanged. */
  readonly renewal?: { readonly intoPool: boolean };
}

/** Checks submitted units, and has `agree` propose them together with their parts. If one is refused, all are. */
export async function submitUnits(
  leader: Leader,
  given: readonly GivenUnit[],
  { desired, replace, acceptsDataLoss = false, renewal }: SubmitOptions,
  agree: (command: CommandOf<"submit">, units: readonly Unit[]) => Promise<unknown>,
): Promise<readonly Submitted[]> {
  const { view } = leader;
  const wanted = await mapInTurns(given, (unit) => readGiven(view, unit));
  await mapInTurns(wanted, (unit) => checkUnit(unit, desired, view.state.format));
  for (const unit of wanted) checkVolume(unit);
  await refusePackagedNames(leader, wanted);
  for (const unit of wanted) if (view.state.units.get(unit.name)?.text !== unit.text) refuseEmpty(unit);
  // New parts would restart a running unit, although its definition is the same.
  const kept = new Set(wanted.filter((unit) => keepsParts(view, unit, replace && !isUp(leader, unit.name))));
  const storage = await chooseDataStorage(
    leader,
    wanted,
    renewal ? new Set() : kept,
    renewal?.intoPool ?? false,
  );
  const existing = await warningsOfExistingFiles(leader, wanted);
  await mapInTurns(wanted, (unit) => isChange(view, unit) && refuseMissingPassword(unit));
  refuseTaken(view, wanted);
  refuseSecondKeeper(view, wanted);
  checkReplicaSets(view, wanted);
  const parts = await mapInTurns(
    wanted,
    (unit) => partsFor(view, unit, kept.has(unit), storage.get(unit.name)),
    storage.size > TURN_SERVICES ? TURN_SERVICES : TURN_UNITS,
  );
  const units = [...parts.flat(), ...wanted];
  checkGroups(view, units);
  refuseSharedRepositories(view, units);
  checkRoutes(view, units, predecessorsOf(given), leader.clock.wall());
  if (replace) refuseOutgrown(view, units);
  // Without `replace`, a known unit keeps its definition.
  const resulting = units.map((unit) => (replace ? unit : (view.catalog.get(unit.name) ?? unit)));
  refuseTakenPorts(view, resulting, desired);
  const lossy = replace ? checkReplacement(view, units, acceptsDataLoss) : [];
  const changed = units.filter(
    (unit) =>
      (isChange(view, unit) && !isReworded(view, unit)) ||
      (desired === "launched" && !isDerived(unit.name) && !isUp(leader, unit.name)),
  );
  const names = (list: typeof units) => list.map(({ name }) => name);
  const onTrial = replace ? unitsOnTrial(leader, changed, desired) : [];
  const command: CommandOf<"submit"> = {
    kind: "submit",
    units: units.map((unit) => {
      const { name, text, hash, attachments: files } = unit;
      return { name, text, hash, files, ...(getsDataDelay(view, unit) && { hasDataDelay: true }) };
    }),
    replace,
    again: withUsers(view, names(changed)),
    wereGlobal: names(units.filter(({ name, fleet }) => view.catalog.globals.has(name) && !fleet.isGlobal)),
    ...(desired === undefined ? {} : { desired }),
    ...(onTrial.length > 0 ? { onTrial } : {}),
    ...(lossy.length > 0 ? { lossy } : {}),
  };
  const outcomes = await agree(command, units);
  const asked = new Set(names(wanted));
  const own = (outcomes as Omit<Submitted, "warnings">[]).filter(({ name }) => asked.has(name));
  return mapInTurns(own, (one) => {
    const message = existing.get(one.name);
    return { ...one, warnings: [...warningsFor(view, one.name), ...(message ? [{ line: 1, message }] : [])] };
  });
}

/** Only data that are declared now get the default delay, so that an upgrade changes and restarts nothing. */
const getsDataDelay = ({ state, catalog }: View, { name, flotilla }: Unit): boolean =>
  supports(state, "failover-delay") &&
  state.lease.failoverDelayMs === undefined &&
  flotilla.data !== undefined &&
  catalog.get(name)?.flotilla.data === undefined;

/** Whether a launched unit runs or is starting, so that another start has nothing to do. */
export function isUp({ view, controllers }: Leader, name: string): boolean {
  const placement = view.state.placements.get(name);
  if (view.catalog.globals.has(name)) return true;
  const active = placement && controllers.get(placement.machine)?.units?.of(name).active;
  // An unknown state counts as down: one start too many is better than none.
  return isRunning({ active });
}

const describeLostSlice = (slice: string): string =>
  `this exclusive unit runs in ${leaseSlice} so that it can be fenced, and the limits of ${slice} do not apply; set limits on the unit itself`;

/** Warnings that need the other units too: which units are exclusive, and where their data are. */
export function warningsFor(view: View, name: string, isPlanned = false): Submitted["warnings"] {
  const { catalog } = view;
  const { lease } = view.state;
  const unit = catalog.get(name);
  if (!unit) return [];
  const whole = parseWithDropIns(name, unit.text, name, unit.attachments);
  const all = [
    ...warningsOfState(catalog, unit, isPlanned),
    ...warningsOfDelay(view, unit),
    ...warningsOfUpstreams(view, unit),
    ...warningsOfRoutes(view, unit),
    ...(isExclusive(catalog, name) ? warningsOfExclusive(unit, lease) : []),
  ];
  return all.map(({ line, message }) => ({ ...positionIn(whole, line), message }));
}

/** A service that is cut off may write throughout its delay, and those writes count as lost. */
function warningsOfDelay(view: View, { name }: Unit): { line: number; message: string }[] {
  if (!isRestored(view, name)) return [];
  const [delayMs, limitMs] = [failoverDelayMs(view, name), maxDataLossMs(view, name)];
  if (limitMs === 0 || delayMs < limitMs) return [];
  const message = `the failover delay of ${delayMs / 1000} s is not shorter than the data loss limit of ${limitMs / 1000} s, so a failover will wait for flotillactl data accept-loss; lower FailoverDelay= or raise MaxDataLoss=`;
  return [{ line: 1, message }];
}

function warningsOfUpstreams(
  { state, catalog }: View,
  { flotilla }: Unit,
): { line: number; message: string }[] {
  return flotilla.upstreams.flatMap((upstream) => {
    const lacksPort = (name: string): boolean =>
      isUpstreamOf(upstream, name) &&
      !parseUnitName(name).isTemplate &&
      !portFor(upstream, catalog.get(name)?.flotilla.ports ?? []);
    const unit = [...state.units.keys()].find(lacksPort);
    const message = `${unit} gets no requests, because it lacks Port=${upstream.portName ?? "NAME"}:PORT in [X-Flotilla]`;
    return unit === undefined ? [] : { line: 1, message };
  });
}

/** An exclusive unit must not outlive its lease. */
function warningsOfExclusive(
  { outsiders, setup, slice }: Unit,
  lease: LeaseParameters,
): { line: number; message: string }[] {
  const ofOutsiders = outsiders.flatMap((outsider) => {
    const message = describeOutsider(outsider);
    return message === undefined ? [] : [{ line: outsider.line, message }];
  });
  const ofSetup = setup ? [{ line: setup.line, message: describeSetup(lease) }] : [];
  const ofSlice = slice && { line: slice.line, message: describeLostSlice(slice.text) };
  return [...ofOutsiders, ...ofSetup, ...(ofSlice ? [ofSlice] : [])];
}

/**
 * The changed units that get their former contents back if they do not start: those that run, or are on trial already, and should
 * run on. There is no way back for a unit that becomes global or stops being global, nor for one that changes its volume or its
 * addresses, as its former parts are removed at once.
 */
function unitsOnTrial(
  { view, controllers }: Leader,
  changed: readonly Unit[],
  desired: Desired | undefined,
): string[] {
  const runsOn = (name: string, machine: string): boolean =>
    isRunning({ active: controllers.get(machine)?.units?.of(name).active });
  const isTried = ({ name, fleet, parts }: Unit): boolean => {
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
  return changed.filter(isTried).map(({ name }) => name);
}
