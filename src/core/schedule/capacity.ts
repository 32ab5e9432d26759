import type { MachineRecord } from "../cluster/state.ts";
import type { Reservation } from "../unit/flotilla.ts";
import { parseUnitName } from "../unit/name.ts";
import { formatCpu, formatSize } from "../unit/size.ts";
import type { Refuse } from "./constraint.ts";
import { nothing, type View } from "./view.ts";

/** MaxPerMachine=, Memory= and CPU=: whether a machine has room for all of the units that are to come. */
export function refuseByCapacity(
  view: View,
  units: readonly string[],
  machine: MachineRecord,
  refuse: Refuse,
): void {
  const coming = units.filter((unit) => !view.placedOn(machine.id).has(unit));
  for (const name of coming) {
    const max = view.catalog.get(name)?.flotilla.maxPerMachine;
    const template = templateOf(name);
    if (max === undefined || template === undefined) continue;
    const there = view.tally.instances(template, machine.id);
    const more = coming.filter((other) => templateOf(other) === template).length;
    if (there + more > max)
      refuse(
        "MaxPerMachine=",
        `${name} allows at most ${max} of ${template} per machine, and this machine has ${there}`,
      );
  }
  const needOf = (name: string) => view.catalog.get(name)?.flotilla.needs ?? nothing;
  const needs = coming.map((name) => ({ name, before: nothing, after: needOf(name) }));
  refuseGrowth(view, needs, machine, refuse);
}

/** A unit whose reservation changes. */
export interface Growth {
  readonly name: string;
  readonly before: Reservation;
  readonly after: Reservation;
}

/** Whether a machine has room for changed reservations. */
export function refuseGrowth(
  view: View,
  growths: readonly Growth[],
  machine: MachineRecord,
  refuse: Refuse,
): void {
  const reserved = view.tally.reserved(machine.id);
  const { capacity } = machine;
  const check = (
    option: string,
    key: keyof Reservation,
    total: number | undefined,
    format: (amount: number) => string,
  ): void => {
    const sum = (when: "before" | "after") => growths.reduce((sum, growth) => sum + growth[when][key], 0);
    const others = reserved[key] - sum("before");
    if (sum("after") <= sum("before")) return;
    const who = growths.filter(({ after }) => after[key] > 0).map(({ name }) => name);
    const wish = `${who.join(", ")} ${who.length > 1 ? "need" : "needs"} ${format(sum("after"))}`;
    if (total === undefined) refuse(option, `${wish}, but the machine's capacity is not known yet`);
    else if (others + sum("after") > total)
      refuse(option, `${wish}, but ${format(others)} of ${format(total)} is already reserved`);
  };
  check("Memory=", "memoryBytes", capacity?.memoryBytes, formatSize);
  check("CPU=", "cpuMilli", capacity ? capacity.cpus * 1000 : undefined, formatCpu);
}

export const templateOf = (name: string): string | undefined => parseUnitName(name).template;
