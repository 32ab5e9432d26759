// A unit may name an instance that nobody has submitted, as in OnFailure=notify@%n.service, and systemd then creates it
// from the template. If the cluster has that template, such an implicit instance is installed beside the unit that
// names it. It has no record and no placement. The template itself is not installed, because systemd could then start
// any instance on that machine, including an exclusive one that is placed elsewhere.

import { describeError } from "../../util/error.ts";
import { parseUnitName } from "../unit/name.ts";
import { assignmentsIn, contextOf } from "../unit/parse-context.ts";
import { parseUnit, type Unit } from "../unit/unit.ts";
import type { Catalog } from "./catalog.ts";
import { isExclusive, wouldBeExclusive } from "./exclusive.ts";

export interface ImplicitInstance {
  readonly unit: Unit;
  readonly template: string;
  /** The units of the cluster that name it, directly or through other implicit instances. */
  readonly owners: string[];
}

/** An instance that is not installed, although the cluster has its template. */
interface Omission {
  readonly name: string;
  readonly reason: string;
}

/** Any other option asks for placement or supervision, which only a unit of the cluster gets. */
const passiveOptions = ["MachineOf", "Global", "File", "Secret", "Exclusive"];

/** The instances of each template, or why there can be none. The index is rebuilt after every change of any unit. */
const parsed = new WeakMap<Unit, Map<string, Unit | string>>();

function parseInstance(template: Unit, name: string): Unit | string {
  try {
    const instance = parseUnit(name, template.text, name, template.attachments);
    const context = contextOf(instance);
    const options = ["X-Fleet", "X-Flotilla"].flatMap((section) => assignmentsIn(context, section));
    const active = options.find(({ key }) => !passiveOptions.includes(key));

    return active ? `it has ${active.key}=` : instance;
  } catch (error) {
    return describeError(error);
  }
}

/** The instance, or the reason why it cannot be an implicit one. */
function instantiate(catalog: Catalog, template: Unit, name: string): Unit | string {
  const instances = parsed.get(template) ?? new Map<string, Unit | string>();
  const instance = instances.get(name) ?? parseInstance(template, name);
  parsed.set(template, instances.set(name, instance));

  return typeof instance !== "string" && wouldBeExclusive(catalog, instance) ? "it is exclusive" : instance;
}

/** The instances without a record that systemd may start for `owner`. */
export function instancesNamedBy(catalog: Catalog, owner: Unit): { installed: Unit[]; omitted: Omission[] } {
  const installed = new Map<string, Unit>();
  const omitted: Omission[] = [];

  // A handler that names its own template would lead to ever longer names, so a template is followed only once.
  const visit = (unit: Unit, ancestors: readonly Unit[]): void => {
    for (const name of new Set([...unit.requires, ...unit.wants, ...unit.handlers])) {
      const template = catalog.get(parseUnitName(name).template ?? "");

      if (!template || catalog.get(name) || installed.has(name) || ancestors.includes(template)) {
        continue;
      }

      const needsLease = unit === owner && unit.requires.includes(name) && isExclusive(catalog, owner.name);
      const instance = needsLease ? "an exclusive unit requires it" : instantiate(catalog, template, name);

      if (typeof instance === "string") {
        omitted.push({ name, reason: instance });
      } else {
        installed.set(name, instance);
        visit(instance, [...ancestors, template]);
      }
    }
  };

  visit(owner, []);
  return { installed: [...installed.values()], omitted };
}

interface Index {
  readonly byName: ReadonlyMap<string, ImplicitInstance>;
  /** The instances of each owner and of each template. */
  readonly bySource: ReadonlyMap<string, readonly string[]>;
}

const indexes = new WeakMap<object, Index>();

function createIndex(catalog: Catalog): Index {
  const byName = new Map<string, ImplicitInstance>();
  const bySource = new Map<string, string[]>();

  const add = (source: string, name: string): void => {
    const names = bySource.get(source) ?? [];
    names.push(name);
    bySource.set(source, names);
  };

  for (const owner of catalog.namingInstances.values()) {
    for (const unit of instancesNamedBy(catalog, owner).installed) {
      const { template = "" } = parseUnitName(unit.name);

      if (!byName.has(unit.name)) {
        byName.set(unit.name, { unit, template, owners: [] });
        add(template, unit.name);
      }

      byName.get(unit.name)?.owners.push(owner.name);
      add(owner.name, unit.name);
    }
  }

  return { byName, bySource };
}

function indexOf(catalog: Catalog): Index {
  const index = indexes.get(catalog.version()) ?? createIndex(catalog);
  indexes.set(catalog.version(), index);

  return index;
}

/** All implicit instances, by name. */
export const implicitInstances = (catalog: Catalog): ReadonlyMap<string, ImplicitInstance> =>
  indexOf(catalog).byName;

/** The implicit instances that a unit names, or that are made from a template. */
export const implicitInstancesOf = (catalog: Catalog, name: string): readonly string[] =>
  indexOf(catalog).bySource.get(name) ?? [];
