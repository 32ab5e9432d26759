// OnFailure= and OnSuccess= usually name a handler, such as an alert or a maintenance page, which `apply` must not start.
// But a setup job or a cold backup uses them to start the application, which has to be launched.

import { type Catalog, closureOf } from "../../../core/schedule/catalog.ts";
import { readNamed } from "../../../core/unit/dependency.ts";
import { contextOf, listOf } from "../../../core/unit/parse-context.ts";
import type { Unit } from "../../../core/unit/unit.ts";

/** The units that name `name` in OnFailure= or OnSuccess=. None if a unit also wants it. */
export function handlerCauses(catalog: Catalog, name: string): string[] {
  const isWanted = definitionsIn(catalog, catalog.namers(name)).some(({ wants }) => wants.includes(name));
  return isWanted ? [] : namersOutside(catalog, name)(name);
}

/** A unit whose handler `name` is. Undefined if `name` is no handler, or is an application that a job starts. */
export function handledUnit(catalog: Catalog, name: string): string | undefined {
  const unit = catalog.get(name);
  const causes = handlerCauses(catalog, name);
  if (!unit || causes.length === 0) return undefined;

  const isJob = (one: Unit): boolean =>
    isOneshotJob(one) || hasTimer(catalog, one) || (hasIn(one, "OnSuccess", name) && runsWith(one, unit));

  // What follows the end of a long-running service is its fallback, even through a job.
  const chain = definitionsIn(catalog, closureOf(name, namersOutside(catalog, name)));
  const isApplication =
    !unit.runsOnce &&
    chain.every((one) => one === unit || isJob(one)) &&
    definitionsIn(catalog, causes).some((job) => servesApplication(catalog, job, unit));

  return isApplication ? undefined : causes[0];
}

const definitionsIn = (catalog: Catalog, names: Iterable<string>): Unit[] =>
  [...names].flatMap((one) => catalog.get(one) ?? []);

/** Finds the units that name a handler, other than those that follow `name`. In a cycle of handlers, none would ever start. */
function namersOutside(catalog: Catalog, name: string): (handler: string) => string[] {
  const followers = closureOf(name, (one) => catalog.get(one)?.handlers ?? []);

  return (handler) =>
    [...catalog.namers(handler)].filter(
      (one) => !followers.includes(one) && catalog.get(one)?.handlers.includes(handler),
    );
}

/** With RemainAfterExit= and ExecStop=, a oneshot unit stands for a long-running service, as with `docker compose up -d`. */
const isOneshotJob = (unit: Unit): boolean =>
  unit.runsOnce || (unit.isOneshot && listOf(contextOf(unit), "Service", "ExecStop").length === 0);

/** Many alerts and reports lack Type=oneshot, so the type of `unit` does not suffice. */
function servesApplication(catalog: Catalog, job: Unit, unit: Unit): boolean {
  const isReport = hasTimer(catalog, job) && (runsWith(unit, job) || unit.fleet.isGlobal);

  return (
    unit.wantedBy.length > 0 ||
    runsWith(job, unit) ||
    hasIn(job, "Conflicts", unit.name) ||
    hasIn(job, "After", unit.name) ||
    (hasIn(job, "OnSuccess", unit.name) && !isReport)
  );
}

const hasIn = (unit: Unit, option: string, name: string): boolean =>
  readNamed(contextOf(unit), [option]).some(({ text }) => text === name);

const runsWith = ({ fleet }: Unit, { name }: Unit): boolean => fleet.machineOf.includes(name);

const hasTimer = (catalog: Catalog, { name }: Unit): boolean =>
  [...catalog.wanters(name)].some((other) => other.endsWith(".timer"));
