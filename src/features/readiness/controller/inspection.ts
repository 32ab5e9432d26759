// The simulation of a loss says where each group would go. This file then asks those target machines whether the groups
// could really start there: whether they have the programs and mounts, and could receive the addresses. Each machine is
// asked once. ../decisions/start.ts judges the answers.

import pLimit from "p-limit";
import type { MachineController } from "../../../core/leader/machines/controller.ts";
import { type Catalog, closureOf } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import type { RoutingFinding } from "../../addresses/scripts.ts";
import { nestedMountsOf } from "../../containers/scripts/pinned-mounts.ts";
import { instancesOf } from "../../datasets/options/replica-set.ts";
import { replicaSetOf } from "../../replica-sets/decisions/hooks.ts";
import { storageAsserts } from "../../volumes/decisions.ts";
import { type MountCheck, mountCheckOf } from "../../volumes/scripts/mount-check.ts";
import type { Loss } from "../decisions/loss.ts";
import {
  type Answers,
  judgeStart,
  questionsFor,
  type StartCheck,
  type StartFindings,
  startCheckOf,
} from "../decisions/start.ts";
import type { Inspection } from "../scripts.ts";

/** Number of machines inspected concurrently. A hundred at once would delay lease renewals. */
const INSPECTIONS_AT_ONCE = 10;

type TargetFinding = RoutingFinding & { readonly machine: string };

/** The results of inspecting the failover targets. */
export interface TargetInspections {
  /** Why the failover target could not mount the file systems of these units, by mount. */
  problems(units: readonly string[], to: string): ReadonlyMap<string, string>;
  /** How long these units took to start on their current machine, in milliseconds; undefined if unknown. */
  startMs(units: readonly string[], from: string): number | undefined;
  start(units: readonly string[], from: string, to: string): StartFindings;
  /** What speaks against moving the addresses of these units, with the failover target that found it. */
  routing(units: readonly string[]): readonly TargetFinding[];
  /** Failover targets that did not respond. */
  readonly silent: readonly string[];
}

/** Inspects each machine once, for the units and mounts that it would receive and the units that it runs. */
export async function inspectTargets(
  view: View,
  controllers: ReadonlyMap<string, MachineController>,
  losses: ReadonlyMap<string, Loss>,
  {
    checkOf = (unit: string) => startCheckOf(view, unit, nestedMountsOf(view, unit)),
    needsStartTimes = true,
  } = {},
): Promise<TargetInspections> {
  const coming = new Map<string, Map<string, MountCheck>>();
  const starts = new Map<string, StartCheck | undefined>();
  const startsOf = (units: readonly string[]) => units.flatMap((unit) => starts.get(unit) ?? []);
  const questions = new Map<string, Set<string>>();

  for (const [from, { groups }] of losses) {
    for (const { units, to } of groups) {
      if (to === undefined) continue;

      const checks = coming.get(to) ?? new Map<string, MountCheck>();
      for (const check of checksFor(view, units)) checks.set(check.unit, check);
      coming.set(to, checks);

      for (const unit of units) {
        starts.set(unit, checkOf(unit));

        // Parsing thousands of units at once would delay lease renewals.
        if (starts.size % 50 === 0) await new Promise(setImmediate);
      }

      for (const question of questionsFor(startsOf(units))) {
        for (const id of [from, to]) {
          questions.set(id, (questions.get(id) ?? new Set<string>()).add(question));
        }
      }
    }
  }

  const inTurn = pLimit(INSPECTIONS_AT_ONCE);
  const found = new Map<string, Inspection>();

  const ask = async (id: string): Promise<void> => {
    const mounts = [...(coming.get(id)?.values() ?? [])];
    const units = (needsStartTimes && losses.get(id)?.groups.flatMap((group) => group.units)) || [];
    if (!questions.has(id) && units.length === 0) return;

    const answer = await controllers.get(id)?.link?.lookAhead(mounts, units, [...(questions.get(id) ?? [])]);
    if (answer) found.set(id, answer);
  };

  await Promise.all([...new Set([...coming.keys(), ...losses.keys()])].map((id) => inTurn(() => ask(id))));
  const findings = await inspectRouting(view, controllers, losses, (id) => found.has(id) || !coming.has(id));
  const routing = (units: readonly string[]) => findings.filter(({ unit }) => units.includes(unit));

  return {
    routing,
    problems: (units, to) => {
      const problems = found.get(to)?.problems ?? new Map<string, string>();
      const needed = mountsOf(view.catalog, units);
      return new Map([...problems].filter(([mount]) => needed.has(mount)));
    },
    startMs: (units, from) => longestStart(view.catalog, units, found.get(from)?.startMs ?? new Map()),
    start: (units, from, to) =>
      found.has(to)
        ? withRouting(
            judgeStart(startsOf(units), found.get(to)?.answers, found.get(from)?.answers),
            routing(units),
          )
        : {
            obstacles: [],
            unchecked: ["programs, users, mounts and free space: the machine did not respond"],
          },
    silent: [...coming.keys()].filter((id) => !found.has(id)),
  };
}

/** The answers of those machines that respond to their questions. */
export async function askMachines(
  controllers: ReadonlyMap<string, MachineController>,
  machines: Iterable<string>,
  checksOn: (machine: string) => readonly StartCheck[],
): Promise<ReadonlyMap<string, Answers>> {
  const inTurn = pLimit(INSPECTIONS_AT_ONCE);
  const found = new Map<string, Answers>();

  const ask = async (id: string): Promise<void> => {
    const questions = [...new Set(questionsFor(checksOn(id)))];
    const inspection = await controllers.get(id)?.link?.lookAhead([], [], questions);
    if (inspection?.answers) found.set(id, inspection.answers);
  };

  await Promise.all([...machines].map((id) => inTurn(() => ask(id))));
  return found;
}

/** Has each machine that may receive an address ask the address's provider. */
async function inspectRouting(
  view: View,
  controllers: ReadonlyMap<string, MachineController>,
  losses: ReadonlyMap<string, Loss>,
  isResponsive: (machine: string) => boolean,
): Promise<TargetFinding[]> {
  const coming = new Map<string, Unit[]>();
  for (const [from, { groups }] of losses) {
    for (const { units, to } of groups) {
      for (const unit of units.flatMap((name) => view.catalog.get(name) ?? [])) {
        if (!unit.flotilla.addressHook?.provider || unit.flotilla.addresses.length === 0) continue;

        // Either standby of a replica set may become its primary.
        const template = replicaSetOf(view, unit.name);
        const targets = template ? instancesOf(template).map((name) => view.homeOf(name)) : [to];
        for (const id of targets) {
          if (id !== undefined && id !== from && isResponsive(id)) {
            coming.set(id, [...(coming.get(id) ?? []), unit]);
          }
        }
      }
    }
  }

  const inTurn = pLimit(INSPECTIONS_AT_ONCE);
  const asked = [...coming].map(async ([machine, units]) => {
    const findings = await inTurn(async () => controllers.get(machine)?.link?.checkRouting(units));
    const message = "addresses: the machine did not respond";
    return (findings ?? units.map(({ name }) => ({ unit: name, isObstacle: false, message }))).map((one) => ({
      ...one,
      machine,
    }));
  });

  return (await Promise.all(asked)).flat();
}

const withRouting = (
  { obstacles, unchecked }: StartFindings,
  findings: readonly RoutingFinding[],
): StartFindings => ({
  obstacles: [...obstacles, ...findings.flatMap(({ isObstacle, message }) => (isObstacle ? message : []))],
  unchecked: [...unchecked, ...findings.flatMap(({ isObstacle, message }) => (isObstacle ? [] : message))],
});

const mountsOf = (catalog: Catalog, units: readonly string[]): ReadonlySet<string> =>
  new Set(
    units
      .flatMap((unit) => closureOf(unit, catalog.requirements))
      .filter((unit) => catalog.get(unit)?.mount !== undefined),
  );

const checksFor = (view: View, units: readonly string[]): MountCheck[] =>
  [...mountsOf(view.catalog, units)].flatMap((mount) => {
    const unit = view.catalog.get(mount);
    const [asserted] = storageAsserts(view, mount);
    return (unit && mountCheckOf(unit, asserted?.replace(/^[^=]*=/, ""))) ?? [];
  });

/** The start times of ordered units add up; other units start in parallel. */
function longestStart(
  catalog: Catalog,
  units: readonly string[],
  startMs: ReadonlyMap<string, number>,
): number | undefined {
  const known = units.filter((unit) => startMs.has(unit));
  const from = new Map<string, number>();

  const untilEnd = (unit: string): number => {
    const done = from.get(unit);
    if (done !== undefined) return done;

    from.set(unit, 0); // Ends a circle, which systemd breaks, too.
    const next = known.filter((other) => catalog.successors(unit).has(other));
    const ms = (startMs.get(unit) ?? 0) + Math.max(0, ...next.map(untilEnd));
    from.set(unit, ms);

    return ms;
  };

  return known.length === 0 ? undefined : Math.max(...known.map(untilEnd));
}
