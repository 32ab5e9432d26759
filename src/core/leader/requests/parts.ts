import { addressOfUnit } from "../../../features/addresses/options/address.ts";
import { addressUnitsFor } from "../../../features/addresses/scripts/address-unit.ts";
import { type DataStorage, derivedUnitsFor } from "../../../features/datasets/decisions/derived-units.ts";
import { isDerived } from "../../../features/datasets/options/data.ts";
import { templateOfPrimaryUnit } from "../../../features/replica-sets/options/primary.ts";
import { volumeOfUnit } from "../../../features/volumes/options/volume.ts";
import { attachUnitFor } from "../../../features/volumes/scripts/attach-unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { CommandOf } from "../../cluster/command.ts";
import type { View } from "../../schedule/view.ts";
import { stopsBefore } from "../../schedule/wanted.ts";
import { isPart, ownedBy, type Unit } from "../../unit/unit.ts";
import { isChange, isReworded } from "./given-unit.ts";
import { bytesOf, listBriefly, refuseOversized } from "./large-submissions.ts";

/**
 * If a unit has not changed, its parts are kept as well: this version may make others than the version before. `renew` replaces
 * them all the same, unless only comments of the unit have changed, which must restart nothing.
 */
export const keepsParts = (view: View, unit: Unit, renew: boolean): boolean =>
  isReworded(view, unit) || (!renew && !isChange(view, unit));

/** The parts to submit with a unit. It has no `storage` if it keeps its derived units. */
export const partsFor = (
  view: View,
  unit: Unit,
  areKept: boolean,
  storage: DataStorage | undefined,
): Unit[] =>
  [attachUnitFor(unit) ?? [], addressUnitsFor(unit)]
    .flat()
    .filter((part) => !(areKept && view.state.units.has(part.name)))
    .concat(storage ? derivedUnitsFor(unit, storage) : []);

/** These units with their parts: they start, stop and are destroyed together. */
export const withParts = ({ catalog, state }: View, names: readonly string[]): string[] => {
  const named = new Set(names);
  const parts = names.flatMap((name) => ownedBy(catalog.get(name)));
  return [...names, ...parts.filter((part) => state.units.has(part) && !named.has(part))];
};

/** @throws FlotillaError `volume-part`, `address-part`, `data-part` for a part whose unit is not among these units */
export function refuseParts({ catalog, state }: View, names: readonly string[]): void {
  const parts = names.filter(isPart);
  if (parts.length === 0) return;
  const named = new Set(names);
  const owners = new Map(
    [...state.units.keys()].flatMap((name) =>
      ownedBy(catalog.get(name)).map((part) => [part, name] as const),
    ),
  );
  for (const name of parts) {
    const template = templateOfPrimaryUnit(name);
    if (template !== undefined)
      throw new FlotillaError(
        "data-part",
        `${name} follows the primary of ${template} and cannot be managed separately`,
        {
          at: name,
          hint: `specify the instances instead: '${template.replace("@.service", "@*")}'`,
        },
      );
    const whole = owners.get(name);
    if (whole === undefined || named.has(whole)) continue;
    const [code, what] = isDerived(name)
      ? ["data-part", "manages the data"]
      : addressOfUnit(name) === undefined
        ? ["volume-part", "attaches the volume"]
        : ["address-part", "holds the address"];
    throw new FlotillaError(code, `${name} ${what} of ${whole} and cannot be managed separately`, {
      at: name,
      hint: `specify ${whole} instead`,
    });
  }
}

/**
 * Refuses units whose volume or address another unit has, or whose address is that of a machine.
 * @throws FlotillaError `volume-taken`, `address-taken`
 */
export function refuseTaken({ catalog, state }: View, units: readonly Unit[]): void {
  if (units.every(({ parts }) => parts.length === 0)) return;
  const all = [...units, ...[...state.units.keys()].flatMap((name) => catalog.get(name) ?? [])];
  const owners = new Map<string, string[]>();
  for (const { name, parts } of all)
    for (const part of parts) owners.set(part, [...(owners.get(part) ?? []), name]);
  for (const { name, parts } of units)
    for (const part of parts) {
      const rival = owners.get(part)?.find((other) => other !== name);
      const ip = addressOfUnit(part);
      if (rival !== undefined)
        throw ip === undefined
          ? volumeTaken(name, part, rival)
          : addressTaken(name, ip, rival, `MachineOf=${rival}`);
      const machine = [...state.machines.values()].find(({ address }) => address === ip);
      if (ip !== undefined && machine) throw addressTaken(name, ip, `machine ${machine.id}`);
    }
}

const volumeTaken = (at: string, part: string, rival: string): FlotillaError =>
  new FlotillaError("volume-taken", `volume ${volumeOfUnit(part)} is already mounted by ${rival}`, {
    at,
    hint: "only one mount unit can use a volume; other units can depend on it with RequiresMountsFor=",
  });

/** `tie`: the option by which a unit goes with the owner. */
const addressTaken = (at: string, ip: string, owner: string, tie?: string): FlotillaError =>
  new FlotillaError("address-taken", `${ip} is already the address of ${owner}`, {
    at,
    hint: tie
      ? `only one unit can hold an address; to run on the same machine, set ${tie} in [X-Fleet]`
      : "choose an address that is not in use on the network",
  });

/** The cluster has one record of a service's backups, so a service with Data= can have no other backup or restore unit. */
export function refuseSecondKeeper({ catalog, state }: View, units: readonly Unit[]): void {
  if (!units.some(({ flotilla }) => flotilla.data ?? flotilla.backup ?? flotilla.restores)) return;
  const known = [...state.units.keys()].flatMap((name) => catalog.get(name) ?? []);
  const all = new Map([...known, ...units].map((unit) => [unit.name, unit]));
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

/** Parts that no unit has any more. */
export function orphans({ catalog, state }: View): string[] {
  const names = [...state.units.keys()];
  const parts = names.filter((name) => isPart(name) && templateOfPrimaryUnit(name) === undefined);
  const owned = new Set(parts.length === 0 ? [] : names.flatMap((name) => ownedBy(catalog.get(name))));
  return parts.filter((part) => !owned.has(part));
}

/** An operator's request to destroy units, which may name a part only together with its owner. */
export function checkedDestroyCommand(view: View, given: readonly string[]): CommandOf<"destroy"> {
  refuseParts(view, withParts(view, given));
  const command = destroyCommand(view, given);
  refuseOversized(bytesOf(command), `the removal of ${listBriefly(given)}`, "remove fewer units at a time");
  return command;
}

/** The command to destroy units. It says which unit stops first, because their files are gone afterwards. */
export function destroyCommand(view: View, given: readonly string[]): CommandOf<"destroy"> {
  const names = withParts(view, given);
  const wereGlobal = names.filter((name) => view.catalog.globals.has(name));
  const entries = names.flatMap((name) => {
    const machine = view.state.placements.get(name)?.machine;
    if (machine === undefined) return [];
    const first = stopsBefore(view, name, machine).filter((other) => names.includes(other));
    return first.length > 0 ? [[name, first] as const] : [];
  });
  return {
    kind: "destroy",
    names,
    wereGlobal,
    ...(entries.length > 0 ? { stopsAfter: Object.fromEntries(entries) } : {}),
  };
}
