// OnFailure= and OnSuccess= usually name a handler, such as an alert or a maintenance page, which `apply` must not start.
// But a setup job or a cold backup uses them to start the application, which has to be launched.

import { type Catalog, closureOf } from "../../../core/schedule/catalog.ts";
import { readNamed } from "../../../core/unit/dependency.ts";
import { contextOf, listOf } from "../../../core/unit/parse-context.ts";
import type { Unit } from "../../../core/unit/unit.ts";

/** A unit whose handler `name` is. Undefined if `name` is no handler, or is also wanted. */
export function handledUnit(catalog: Catalog, name: string): string | undefined {
  const definitions = (names: Iterable<string>): Unit[] =>
    [...names].flatMap((one) => catalog.get(one) ?? []);

  const unit = catalog.get(name);
  if (!unit || definitions(catalog.namers(name)).some(({ wants }) => wants.includes(name))) return undefined;

  // In a cycle of handlers, none would ever start.
  const followers = closureOf(name, (one) => catalog.get(one)?.handlers ?? []);
  const causesOf = (handler: string): string[] =>
    [...catalog.namers(handler)].filter(
      (one) => !followers.includes(one) && catalog.get(one)?.handlers.includes(handler),
    );

  const isJob = (one: Unit): boolean =>
    isOneshotJob(one) || hasTimer(catalog, one) || (hasIn(one, "OnSuccess", name) && runsWith(one, unit));

  // What follows the end of a long-running service is its fallback, even through a job.
  const isApplication =
    !unit.runsOnce &&
    definitions(closureOf(name, causesOf)).every((one) => one === unit || isJob(one)) &&
    definitions(causesOf(name)).some((job) => servesApplication(catalog, job, unit));

  return isApplication ? undefined : causesOf(name)[0];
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
