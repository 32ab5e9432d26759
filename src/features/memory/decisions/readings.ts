// Decides what a reading of a machine's memory adds to the replicated state. A quiet cluster must not write to its log, so
// only shortages, kills and large changes of use are recorded.

import type { Decision } from "../../../core/cluster/command.ts";
import type { ClusterState } from "../../../core/cluster/state.ts";
import { MIB } from "../../../util/sizes.ts";

/** What a machine reports about its memory. */
export interface Reading {
  readonly totalBytes: number;
  readonly availableBytes: number;
  /** Changes whenever the kernel or earlyoom kills a process for lack of memory, also at the limit of a cgroup. */
  readonly killCount: number;
  /** Whether the whole machine has recently run out of memory. */
  readonly wasExhausted: boolean;
  /** What the services that were asked for use and the kernel cannot drop, in bytes. Those without processes are absent. */
  readonly units: ReadonlyMap<string, number>;
  /** By unit, how many milliseconds ago one of its processes was last killed for lack of memory. */
  readonly kills: ReadonlyMap<string, number>;
}

/** How long a shortage or a kill is reported. A leak that is killed and grows again thus remains one incident. */
export const REPORTED_MS = 600_000;

const REPORT_DELAY_MS = 60_000;

/** The warning comes before earlyoom acts. */
const LOW_FRACTION = 0.15;
const LOW_BYTES_MAX = 256 * MIB;

/** A crash loop must not displace all other events. */
const KILL_INTERVAL_MS = 60_000;
const CHANGE_BYTES_MIN = 64 * MIB;
const CHANGE_FRACTION = 0.25;

const isLow = ({ availableBytes, totalBytes }: Reading): boolean =>
  availableBytes < Math.min(totalBytes * LOW_FRACTION, LOW_BYTES_MAX);

export const showsShortage = (reading: Reading): boolean => isLow(reading) || reading.wasExhausted;

/** What everything but the measured services uses: the kernel, Flotilla, global units, and programs that it does not manage. */
export function systemBytesOf({ totalBytes, availableBytes, units }: Reading): number {
  const servicesBytes = [...units.values()].reduce((sum, bytes) => sum + bytes, 0);
  return Math.max(0, totalBytes - availableBytes - servicesBytes);
}

/** `calmMs` is the time for which this leader's readings of the machine have shown no shortage. */
export function decideShortage(
  state: ClusterState,
  machine: string,
  reading: Reading,
  calmMs: number,
): Decision[] {
  if (state.machines.get(machine)?.memoryShortage) {
    return calmMs >= REPORTED_MS ? [{ kind: "memory-recovered", machine }] : [];
  }

  const availableBytes = isLow(reading) ? reading.availableBytes : null;
  return showsShortage(reading) ? [{ kind: "memory-low", machine, availableBytes }] : [];
}

export function decideKills(
  state: ClusterState,
  machine: string,
  { kills }: Reading,
  wallMs: number,
): Decision[] {
  return [...kills].flatMap(([unit, agoMs]): Decision[] => {
    const at = Math.round(wallMs - agoMs);
    const isNew = at >= (state.memoryKills.get(unit)?.at ?? Number.NEGATIVE_INFINITY) + KILL_INTERVAL_MS;
    return isNew && state.units.has(unit) ? [{ kind: "out-of-memory", unit, machine, at }] : [];
  });
}

export function decideUse(state: ClusterState, reading: Reading): Decision[] {
  const units = [...reading.units].flatMap(([unit, bytes]) => {
    const recorded = state.memoryUse.get(unit) ?? 0;
    return Math.abs(bytes - recorded) >= Math.max(CHANGE_BYTES_MIN, recorded * CHANGE_FRACTION)
      ? { unit, bytes }
      : [];
  });

  return units.length > 0 ? [{ kind: "memory-use", units }] : [];
}

/** Whether the events show a shortage at that time. That of a member delays the leases of all machines. */
export function wasAnyMachineShort({ events }: ClusterState, wallMs: number): boolean {
  const short = new Set<string | undefined>();
  for (const { kind, machine, at } of events) {
    // A machine that stalls can report its shortage only afterwards.
    if (kind === "memory-low" && at <= wallMs + REPORT_DELAY_MS) {
      short.add(machine);
    } else if (kind === "memory-recovered" && at < wallMs) {
      short.delete(machine);
    }
  }

  return short.size > 0;
}
