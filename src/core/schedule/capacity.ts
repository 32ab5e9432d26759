// Units can reserve memory and processor time, or limit their instances per machine. This file checks whether a machine
// has room for more. The amounts in use come from the tally in view.ts.

import type { MachineRecord } from "../cluster/state.ts";
import type { Reservation } from "../unit/flotilla.ts";
import { templateOf } from "../unit/name.ts";
import { formatCpu, formatSize } from "../unit/values.ts";
import { firstAnswer } from "./hooks.ts";
import type { Refuse } from "./refusal.ts";
import { nothing, type View } from "./view.ts";

/** Checks MaxPerMachine=, Memory= and CPU= for all of the units together. */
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

    const present = view.tally.instances(template, machine.id);
    const more = coming.filter((other) => templateOf(other) === template).length;
    if (present + more > max) {
      refuse(
        "MaxPerMachine=",
        `${name} allows at most ${max} of ${template} per machine, and this machine has ${present}`,
      );
    }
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

/** Refuses reservations that grow beyond the machine's capacity. */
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
    forSystem = 0,
  ): void => {
    const sum = (when: "before" | "after") => growths.reduce((sum, growth) => sum + growth[when][key], 0);
    const others = reserved[key] - sum("before");
    if (sum("after") <= sum("before")) return;

    const who = growths.filter(({ after }) => after[key] > 0).map(({ name }) => name);
    const demand = `${who.join(", ")} ${who.length > 1 ? "need" : "needs"} ${format(sum("after"))}`;
    const system = forSystem > 0 ? `, and ${format(forSystem)} is kept for the system` : "";

    if (total === undefined) {
      refuse(option, `${demand}, but the machine's capacity is not known yet`);
    } else if (others + sum("after") + forSystem > total) {
      refuse(option, `${demand}, but ${format(others)} of ${format(total)} is already reserved${system}`);
    }
  };

  const reserve = firstAnswer((hooks) => hooks.memoryReserve?.(view.state));
  check("Memory=", "memoryBytes", capacity?.memoryBytes, formatSize, reserve);
  check("CPU=", "cpuMilli", capacity ? capacity.cpus * 1000 : undefined, formatCpu);
}
