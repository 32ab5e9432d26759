// Each machine may have its own reason why a unit cannot run there. This file condenses those reasons into a few lines
// for a person.

import type { MachineRef } from "../../../api/contract/common.ts";
import type { Reason } from "../../../api/contract/unit.ts";
import { formatMachine } from "../../../cli/machines/names.ts";

/** More reasons of one kind are summarized, because a hundred machines may each report a different amount of free memory. */
const OF_A_KIND_MAX = 3;

/** Number of names before "and N more". */
const NAMES_MAX = 3;

/** `a, b, c and 97 more` */
export function someOf(names: readonly string[], max = NAMES_MAX): string {
  if (names.length <= max + 1) return names.join(", ");
  return `${names.slice(0, max).join(", ")} and ${names.length - max} more`;
}

/** A machine within a sentence: its name, or else what fleetctl prints. */
export const shortName = (machine: MachineRef): string => machine.name ?? formatMachine(machine);

/** Lists each reason once, after the machines to which it applies: `m2, m3: MachineMetadata=: web.service wants disk=ssd`. */
export function foldReasons(reasons: readonly Reason[]): string[] {
  const kinds = new Map<string, Map<string, string[]>>();
  for (const { machine, machineName, constraint, message } of reasons) {
    const messages = kinds.get(constraint) ?? new Map<string, string[]>();
    const names = messages.get(message) ?? [];
    if (machine !== null) names.push(shortName({ id: machine, address: "", name: machineName }));
    kinds.set(constraint, messages.set(message, names));
  }

  return [...kinds].flatMap(([constraint, messages]) => {
    const [first] = messages.keys();
    const isLong = messages.size > OF_A_KIND_MAX;
    const shown = isLong
      ? [[`${first} (and similar reasons)`, [...messages.values()].flat()] as const]
      : [...messages];

    return shown.map(([message, names]) => {
      const where = names.length === 0 ? "" : `${someOf([...new Set(names)])}: `;
      return `${where}${constraint}: ${message}`;
    });
  });
}
