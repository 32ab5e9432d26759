import type { DocumentedOption } from "./option.ts";

/** Every option of `[X-Fleet]`. readFleetOptions warns about others. */
export const fleetOptionTable = [
  {
    name: "MachineID",
    formerly: ["X-ConditionMachineID", "X-ConditionMachineBootID"],
    value: "ID",
    meaning:
      "Runs the unit only on the machine with this full ID, as shown by list-machines --full. Only the " +
      "first value is used. Cannot be combined with MachineOf=, Conflicts=, Global= or Replaces=.",
  },
  {
    name: "MachineOf",
    formerly: ["X-ConditionMachineOf"],
    value: "UNIT",
    meaning:
      "Places the unit on the same machine as UNIT; the two move together. Chains are allowed, but a " +
      "cycle is an error. If specified several times, every value applies.",
  },
  {
    name: "MachineMetadata",
    formerly: ["X-ConditionMachineMetadata"],
    value: "KEY=VALUE",
    meaning:
      "Restricts the unit to machines with this metadata. If a key is repeated, any of its values " +
      "matches; different keys must all match. Quote several pairs on one line: " +
      'MachineMetadata="disk=ssd" "zone=a".',
  },
  {
    name: "Conflicts",
    formerly: ["X-Conflicts"],
    value: "GLOB...",
    meaning:
      "Never places the unit on the same machine as a unit whose name matches. The rule applies in both " +
      "directions and includes global units. A unit never conflicts with itself. Cannot be combined with " +
      "MachineID= or Replaces=.",
  },
  {
    name: "Global",
    value: "yes|no",
    meaning:
      "Runs the unit on every machine that matches its metadata and has no conflicting unit. Can be " +
      "combined only with MachineMetadata= and Conflicts=.",
  },
  {
    name: "Replaces",
    value: "GLOB...",
    meaning:
      "Lets the unit displace units whose names match: they move from its machine to another machine. " +
      "Cannot be combined with Global=, Conflicts= or MachineID=.",
  },
] as const satisfies readonly DocumentedOption[];

/** All names under which the options of a table may be written. */
export function namesOf(table: readonly DocumentedOption[]): string[] {
  return table.flatMap(({ name, formerly = [] }) => [name, ...formerly]);
}
