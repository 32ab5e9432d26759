// Compares the units of a directory with those of the cluster, and says what `flotillactl apply` must submit, start or
// remove. It changes nothing, so `diff` and --dry-run show the same plan. directory-units.ts reads the units,
// describe.ts prints the plan, and execute.ts carries it out.

import { parseKnown } from "../../../api/client/known-unit.ts";
import type { DesiredState, UnitView } from "../../../api/contract/unit.ts";
import { countReplicas, type ReplicaSet } from "../../../api/contract/unit-problems.ts";
import { parseUnitArgument } from "../../../cli/arguments/unit-args.ts";
import { differenceOf } from "../../../cli/output/diff.ts";
import type { Candidate, KnownUnit } from "../../../cli/units/resolve.ts";
import { isGlob, matchesUnit } from "../../../cli/units/selection.ts";
import { judge } from "../../../cli/units/verdict.ts";
import { type Catalog, closureOf } from "../../../core/schedule/catalog.ts";
import { hasSameValues } from "../../../core/unit/file.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { isPart, ownedBy } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import { projectOf } from "../../containers/options/compose.ts";
import type { CheckAnswer } from "../routes/hooks.ts";
import type { SourceUnit } from "./directory-units.ts";
import { isFallback, replacesFallback } from "./fallback-proxy.ts";
import { handledUnit, handlerCauses } from "./handlers.ts";
import { findMissedRenames, type MissedRename } from "./missed-renames.ts";
import type { DirectorySettings, StatedUnits } from "./settings.ts";
import { catalogOf, inheritedBy, replacedBy } from "./succession.ts";

/** The desired state that a directory gives to a unit. */
interface WantedState {
  readonly desired: DesiredState;
  /** The state is a minimum that follows from other units, so a unit that a user started keeps running. */
  readonly isMinimum: boolean;
  readonly isHandler?: true;
  readonly whyLoaded?: string;
  /** It would be launched, but stays loaded because it may be a handler of this unit. */
  readonly possibleHandlerOf?: string;
}

/**
 * The desired states of the units in `catalog`: as flotilla.toml says, or else launched. Templates are submitted, and what another
 * launched unit starts is loaded, as is a handler.
 * @throws FlotillaError `state-ambiguous`, `unit-not-found` for a pattern that matches nothing
 */
function wantedStates(
  catalog: Catalog,
  names: readonly string[],
  stated: readonly StatedUnits[],
  present: ReadonlyMap<string, KnownUnit>,
): ReadonlyMap<string, WantedState> {
  const statements = new Map(names.map((name): [string, StatedUnits[]] => [name, []]));
  for (const statement of stated) {
    const { pattern, desired, at } = statement;
    const meant = isGlob(pattern)
      ? names.filter((name) => matchesUnit(pattern, name))
      : [parseUnitArgument(pattern).name].filter((name) => statements.has(name));
    for (const name of meant) statements.get(name)?.push(statement);

    if (meant.length === 0) {
      throw new FlotillaError("unit-not-found", `${pattern} matches no unit in the directory`, { at });
    }

    const isTemplate = desired !== "inactive" && meant.every((name) => catalog.get(name)?.isTemplate);
    if (isTemplate) {
      throw new FlotillaError(
        "template-not-startable",
        `${pattern} is a template; only its instances can be started`,
        {
          at,
          hint: `list the instances, for example ${meant[0]?.replace("@.", "@{1..3}.")}`,
        },
      );
    }
  }

  const states = new Map<string, WantedState>();
  for (const name of names) {
    const desired = catalog.get(name)?.isTemplate ? "inactive" : statedFor(name, statements.get(name) ?? []);
    states.set(name, { desired: desired ?? "launched", isMinimum: false });
  }

  const hasNoStatement = (name: string) => statements.get(name)?.length === 0;
  const isLaunched = (name: string) => states.get(name)?.desired === "launched";
  const mayRun = (name: string) => isLaunched(name) || states.get(name)?.isHandler === true;

  for (const name of names.filter((one) => hasNoStatement(one) && isLaunched(one))) {
    const handled = handledUnit(catalog, name);
    if (handled === undefined) continue;

    const whyLoaded = `it is a handler of ${handled}; to launch it, list it under start in flotilla.toml`;
    states.set(name, { desired: "loaded", isMinimum: true, isHandler: true, whyLoaded });
  }

  // A socket and its service may name each other: the socket is the one to start.
  for (const isStartedByOthers of [isTriggered, isDependency]) {
    for (const name of [...names].sort()) {
      if (!isLaunched(name) || !hasNoStatement(name) || !isStartedByOthers(catalog, name)) continue;

      const starter = closureOf(name, catalog.wanters).find((other) => other !== name && mayRun(other));
      if (starter !== undefined) {
        states.set(name, {
          desired: "loaded",
          isMinimum: true,
          whyLoaded: `systemd starts it for ${starter}`,
        });
      }
    }
  }

  // That a job starts an application is a guess. If it is wrong, a purge runs although nothing has been exported. A unit
  // that the cluster has as loaded is therefore launched only on request, or if somebody stopped it before it had finished.
  for (const name of names.filter((one) => hasNoStatement(one) && isLaunched(one))) {
    const { desired, isInterrupted } = present.get(name) ?? {};
    const [cause] = desired === "loaded" && !isInterrupted ? handlerCauses(catalog, name) : [];
    if (cause === undefined) continue;

    states.set(name, { desired: "loaded", isMinimum: true, possibleHandlerOf: cause });
  }

  return states;
}

/** Whether a timer, socket, path or automount unit activates the unit. */
const isTriggered = (catalog: Catalog, name: string): boolean =>
  [...catalog.wanters(name)].some((other) => {
    const unit = catalog.get(other);
    return unit?.type !== "service" && unit?.type !== "target" && unit?.triggers.includes(name);
  });

/** Whether the unit only serves units that require it, as a mount or a oneshot service does. */
const isDependency = (catalog: Catalog, name: string): boolean => {
  const unit = catalog.get(name);
  return unit?.type !== "service" || unit.runsOnce;
};

/** An exact name takes precedence over a pattern. */
function statedFor(name: string, meant: readonly StatedUnits[]): DesiredState | undefined {
  const exact = meant.filter(({ pattern }) => !isGlob(pattern));
  const [first, ...others] = exact.length > 0 ? exact : meant;
  const other = others.find(({ desired }) => desired !== first?.desired);
  if (first === undefined || other === undefined) return first?.desired;

  throw new FlotillaError(
    "state-ambiguous",
    `conflicting states for ${name}: ${first.pattern} sets ${first.desired}, but ${other.pattern} sets ${other.desired}`,
    {
      at: other.at,
      hint: "add the exact unit name to one of the lists; a name takes precedence over a pattern",
    },
  );
}

/** One unit that the cluster has to change. */
export interface Change extends Candidate {
  readonly local: SourceUnit;
  /** How the definition differs; the name is a key of --json. `reworded`: only comments differ, so the unit is not restarted. */
  readonly contents: "new" | "changed" | "reworded" | "same";
  readonly desired: DesiredState;
  /** Why it is not launched, unless flotilla.toml says so. */
  readonly whyLoaded?: string | undefined;
  /** The secrets that differ, if the unit sends several, and its text is the same. */
  readonly changedSecrets?: readonly string[];
  /** Why the unit must leave its machine. */
  readonly leaves: string | undefined;
  /** Its new settings take effect without a restart. */
  readonly isLive?: boolean;
  /** The new files take effect through a reload. */
  readonly isReload?: boolean;
  /** The unit should already be running, but has failed or fits on no machine. */
  readonly isDown: boolean;
  /** A replica that waits for an absent machine while other replicas serve. Nothing waits for it. */
  readonly isSpare: boolean;
  /** It is started again although it has not changed. */
  readonly isRetried?: boolean;
}

/** The changes that make the units of a cluster match a directory. */
export interface Plan {
  readonly changes: readonly Change[];
  readonly removed: readonly UnitView[];
  /** The containers that a Compose service no longer has. As in Compose, they are removed without a flag or a question. */
  readonly scaledAway: readonly UnitView[];
  /** Units that are not pruned, because another unit requires them or their replacement is not running. */
  readonly needed: readonly { readonly name: string; readonly by: string; readonly isReplaced?: true }[];
  /** Units whose new definitions failed to start earlier, and are not retried. */
  readonly stuck: readonly { readonly name: string; readonly reason: string }[];
  /** Units that only `--prune` would remove. */
  readonly surplus: readonly string[];
  /** The surplus units that are instances of a template in the directory. They keep their definitions. */
  readonly surplusInstances: readonly string[];
  readonly missedRenames: readonly MissedRename[];
  /** The directory states which units are its own. Otherwise a surplus unit may be from another directory. */
  readonly hasOwns: boolean;
  /** The surplus or removed units of Compose projects that the directory has only by that default. */
  readonly ofOtherProjects: readonly UnitView[];
  /** Unchanged units that should be running, but have failed or fit on no machine. */
  readonly down: readonly string[];
  /** Units that failed earlier, and that changed or waiting units need. They have to succeed before those change. */
  readonly prerequisites: readonly Change[];
  readonly degraded: readonly ReplicaSet[];
  /** Services that look like applications, but stay loaded because they may be handlers of `cause`. */
  readonly possibleHandlers: readonly { readonly name: string; readonly cause: string }[];
  readonly unchanged: number;
}

/** Secrets that the directory does not have stay as they are. */
const hasOwnSecrets = ({ unit, files }: SourceUnit): boolean =>
  unit.attachments.some(({ isSecret, name }) => isSecret && files.some((file) => file.name === name));

/** The units that only the cluster can compare or validate: those that differ, and those with secrets. */
export const toCheck = (units: readonly SourceUnit[], known: readonly KnownUnit[]): readonly SourceUnit[] => {
  const byName = new Map(known.map((unit) => [unit.name, unit]));
  return units.filter(
    (unit) => hasOwnSecrets(unit) || compareDefinitions(unit, byName.get(unit.unit.name)) !== "same",
  );
};

interface PlanOptions {
  readonly isPruning: boolean;
  readonly isRetrying: boolean;
  readonly scaledAway?: readonly UnitView[];
}

/** `known` are the units of the cluster with their texts, `checked` its answer about `toCheck`. */
export function planApply(
  units: readonly SourceUnit[],
  known: readonly KnownUnit[],
  settings: Pick<DirectorySettings, "states" | "owns">,
  checked: CheckAnswer["units"],
  { isPruning, isRetrying, scaledAway = [] }: PlanOptions,
): Plan {
  const catalog = catalogOf(units.map(({ unit }) => unit));
  const inOrder = [...units].sort((a, b) => (a.unit.name < b.unit.name ? -1 : 1));
  const names = inOrder.map(({ unit }) => unit.name);
  refuseUnowned(inOrder, settings.owns);

  const present = new Map(known.filter(({ isDestroyed }) => !isDestroyed).map((unit) => [unit.name, unit]));
  const states = wantedStates(catalog, names, settings.states, present);
  const answers = new Map(checked.map((answer) => [answer.name, answer]));
  const replicas = countReplicas(known);

  const all = inOrder.map((local): Change => {
    const { name } = local.unit;
    const unit = present.get(name);
    const answer = answers.get(name);
    const contents = compareDefinitions(local, unit);
    const desired = desiredOf(local, unit, contents, states.get(name));

    return {
      name,
      local,
      known: unit,
      contents: contents === "same" && answer?.outcome === "replaced" ? "changed" : contents,
      desired,
      whyLoaded: desired === "loaded" ? states.get(name)?.whyLoaded : undefined,
      leaves: answer?.leaves,
      ...(answer?.isLive && { isLive: true }),
      ...(answer?.isReload && { isReload: true }),
      isDown: isDown(unit, desired),
      isSpare: isSpare(unit, replicas),
    };
  });

  const isChange = ({ contents, desired, known }: Change) =>
    contents !== "same" || desired !== known?.desired;

  // A definition that failed for one instance is not tried for the others.
  const failed = new Map(known.flatMap(({ undone }) => (undone ? [[undone.hash, undone.reason]] : [])));

  const isStuck = ({ contents, local }: Change) =>
    !isRetrying && contents === "changed" && failed.has(local.unit.hash);

  const stuck = all.filter(isStuck);
  const changes = all.filter((change) => isChange(change) && !isStuck(change));
  const gone = [...present.values()].filter(({ name }) => !catalog.get(name) && isOwned(name, settings.owns));
  const down = all.filter((change) => change.isDown && !changes.includes(change));

  const dependents = [...changes, ...all.filter((change) => change.known?.pending)].filter(
    ({ desired }) => desired === "launched",
  );

  const required = new Set(
    dependents.flatMap(({ name }) =>
      closureOf(name, needsOf(catalog)).filter((other) => !catalog.group(name).includes(other)),
    ),
  );

  const prerequisites = [...new Set([...down, ...stuck])]
    .filter(({ name, known }) => required.has(name) && known?.desired === "launched")
    .map((change): Change => ({ ...change, contents: "same", desired: "launched", isRetried: isRetrying }));

  const unwanted = gone.filter((unit) => isPruning || scaledAway.includes(unit));
  const pruned = [...new Set([...unwanted, ...replacedFallbacks(changes, present)])];
  const awaited = replacedBy({ changes: down, removed: pruned });
  const free = pruned.filter((unit) => !awaited.has(unit));
  const { removed, needed } = removals(free, units, [...present.values()]);

  refuseKeptPredecessors(
    changes,
    pruned.filter((unit) => !removed.includes(unit)),
  );

  const replaced = [...awaited].map(([{ name }, by]) => ({ name, by, isReplaced: true as const }));
  const surplus = gone.filter((unit) => !pruned.includes(unit)).map(({ name }) => name);
  return {
    changes,
    removed,
    scaledAway,
    needed: [...needed, ...replaced],
    surplus,
    surplusInstances: surplus.filter((name) => catalog.get(parseUnitName(name).template ?? "")),
    missedRenames: findMissedRenames(all, gone, { isPruning, isOwned: isPruning || !!settings.owns }),
    hasOwns: settings.owns !== undefined,
    ofOtherProjects: settings.owns ? [] : ofOtherProjects(gone, units),
    stuck: stuck.map(({ name, local }) => ({ name, reason: failed.get(local.unit.hash) ?? "" })),
    down: down.filter((change) => !change.isSpare).map(({ name }) => name),
    prerequisites,
    degraded: [...replicas.values()].filter(({ template }) =>
      all.some((change) => change.isSpare && change.known?.replicaOf === template),
    ),
    possibleHandlers: all.flatMap(({ name, local }) => {
      const cause = states.get(name)?.possibleHandlerOf;
      return cause === undefined || local.isFollower ? [] : { name, cause };
    }),
    unchanged: all.length - changes.length - stuck.length,
  };
}

function replacedFallbacks(changes: readonly Change[], present: ReadonlyMap<string, KnownUnit>): KnownUnit[] {
  if (!changes.some(({ local, desired }) => desired === "launched" && replacesFallback(local.unit))) {
    return [];
  }

  return [...present.values()].filter(
    ({ name, text }) => isFallback(text) && !changes.some((one) => one.name === name),
  );
}

function ofOtherProjects(gone: readonly UnitView[], units: readonly SourceUnit[]): UnitView[] {
  const own = new Set(units.map(({ unit }) => projectOf(unit)));
  return gone.filter((unit) => projectOf(unit) !== undefined && !own.has(projectOf(unit)));
}

/** If its predecessor is not removed, a successor would start empty, or write to the same files. */
function refuseKeptPredecessors(changes: readonly Change[], kept: readonly UnitView[]): void {
  for (const [{ name }, successor] of inheritedBy({ changes, removed: kept })) {
    throw new FlotillaError(
      "prune-refused",
      `${successor} takes over the address or data of ${name}, which is still needed; nothing was changed`,
      { hint: `remove the references to ${name}, or run flotillactl destroy ${name}, which keeps the data` },
    );
  }
}

function isDown(known: KnownUnit | undefined, desired: DesiredState): boolean {
  if (known === undefined || desired !== "launched") return false;

  const verdict = judge(
    known,
    "launched",
    known.observed.map(({ machine }) => machine.id),
  );

  // A unit that systemd is restarting may be up in a moment.
  return verdict.kind === "unplaced" || (verdict.kind === "failed" && verdict.on?.active !== "activating");
}

const isSpare = (known: KnownUnit | undefined, replicas: ReadonlyMap<string, ReplicaSet>): boolean =>
  known?.machine === null &&
  known.reasons.some(({ constraint }) => constraint === "status") &&
  (replicas.get(known.replicaOf ?? "")?.healthy ?? 0) > 0;

function desiredOf(
  { isFollower }: SourceUnit,
  known: KnownUnit | undefined,
  contents: Change["contents"],
  { desired, isMinimum, isHandler }: WantedState = { desired: "launched", isMinimum: false },
): DesiredState {
  if (known && isFollower) return known.desired;

  // Earlier releases launched handlers, and a launched job runs again when it changes.
  if (isHandler && known?.runsOnce && contents === "changed") return desired;
  return isMinimum && known?.desired === "launched" ? "launched" : desired;
}

export function compareDefinitions(source: SourceUnit, known: KnownUnit | undefined): Change["contents"] {
  if (known === undefined || known.isDestroyed) return "new";
  if (known.hash !== source.unit.hash) return "changed";
  if (differenceOf(source, known).length === 0) return "same";

  const { text } = source.unit;
  return known.text !== text && hasSameValues(known.text ?? text, text) ? "reworded" : "changed";
}

/** Generated units are never owned, because the cluster creates and removes them. */
export const isOwned = (name: string, owns: readonly string[] | undefined): boolean =>
  !isPart(name) && (owns?.some((pattern) => matchesUnit(pattern, name)) ?? true);

/** A unit that the directory does not own could not be pruned after its file is deleted. */
function refuseUnowned(units: readonly SourceUnit[], owns: readonly string[] | undefined): void {
  const other = units.find(({ unit, isFollower }) => !isFollower && !isOwned(unit.name, owns));
  if (other === undefined) return;

  throw new FlotillaError(
    "unit-not-owned",
    `${other.unit.name} does not match the owns list in flotilla.toml`,
    {
      at: other.source,
      hint: "add the unit name or a matching pattern to owns",
    },
  );
}

/** A unit that another one still needs is not removed. */
function removals(
  gone: readonly UnitView[],
  units: readonly SourceUnit[],
  present: readonly UnitView[],
): Pick<Plan, "removed" | "needed"> {
  if (gone.length === 0) return { removed: [], needed: [] };

  const catalog = catalogOf([...present.map(parseKnown), ...units.map(({ unit }) => unit)]);
  const isGone = new Set(gone.flatMap(({ name }) => [name, ...ownedBy(catalog.get(name))]));

  const usersOf = (name: string) => {
    const names = (other: string) => {
      const unit = catalog.get(other);
      return unit?.triggers.includes(name) || unit?.fleet.machineOf.includes(name);
    };

    return [...catalog.requirers(name), ...catalog.group(name).filter(names)];
  };

  const userOf = ({ name }: UnitView) => closureOf(name, usersOf).find((other) => !isGone.has(other));
  const needed = gone.flatMap((unit) => {
    const by = userOf(unit);
    return by === undefined ? [] : [{ name: unit.name, by }];
  });

  return { needed, removed: gone.filter(({ name }) => !needed.some((one) => one.name === name)) };
}

export const needsOf =
  (catalog: Catalog) =>
  (name: string): string[] => {
    const unit = catalog.get(name);
    return [...catalog.requirements(name), ...(unit?.fleet.machineOf ?? []), ...(unit?.flotilla.after ?? [])];
  };
