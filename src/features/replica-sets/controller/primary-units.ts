import type { RequestCommand } from "../../../core/cluster/command.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import { destroyCommand, orphans, withUsers } from "../../../core/schedule/parts.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isDerived } from "../../datasets/options/data.ts";
import { isSame } from "../../rollouts/state/shared-contents.ts";
import { instancesOf, primaryUnitOf } from "../options/primary.ts";
import { primaryUnitsFor } from "../scripts/derived-units.ts";

const derived = new WeakMap<Unit, readonly Unit[]>();

/** Keeps the primary unit and its parts as the instances define them. A revision counts once it has been verified. */
export function decidePrimaryUnits(view: View, template: string): Verdict<RequestCommand> {
  const { units, replicaSets } = view.state;
  const name = primaryUnitOf(template);
  const instances = instancesOf(template).filter((unit) => view.catalog.get(unit)?.flotilla.primary);
  const left = instances.length === 0 && units.has(name) ? [name] : orphans(view);
  if (left.length > 0) return { task: destroyCommand(view, left) };
  const primary = replicaSets.get(template)?.primary;
  const source = view.catalog.get(instances.find((unit) => unit === primary) ?? instances[0] ?? "");
  if (!source || units.get(source.name)?.trial) return {};
  const wanted = derived.get(source) ?? primaryUnitsFor(source);
  derived.set(source, wanted);
  const desired = instances.some((unit) => units.get(unit)?.desired === "launched") ? "launched" : "inactive";
  const isChanged = ({ name, text, hash, attachments: files }: Unit): boolean => {
    const known = units.get(name);
    return !known || !isSame(known, { text, hash, files });
  };
  // The address script of a new release alone is no reason to interrupt an address.
  const isKept = (unit: Unit) =>
    units.has(unit.name) && !isDerived(unit.name) && !wanted.slice(0, 1).some(isChanged);
  const changed = wanted.filter((unit) => isChanged(unit) && !isKept(unit));
  if (changed.length > 0) {
    const submitted = changed.map(({ name, text, hash, attachments: files }) => ({
      name,
      text,
      hash,
      files,
    }));
    const again = withUsers(
      view,
      changed.map((unit) => unit.name),
    );
    return { task: { kind: "submit", units: submitted, desired, replace: true, again, wereGlobal: [] } };
  }
  const names = wanted
    .map((unit) => unit.name)
    .filter((unit) => !isDerived(unit) && units.get(unit)?.desired !== desired);
  return names.length > 0 ? { task: { kind: "set-desired", names, desired, again: [] } } : {};
}
