import type { Visit } from "../demo/counter.ts";
import type { Cluster } from "../rig/cluster.ts";
import type { Machine } from "../rig/rig.ts";
import { say } from "./telling.ts";

/** What happened at one moment of an outage, in milliseconds since the epoch. */
interface Mark {
  readonly at: number;
  readonly what: string;
}

export interface Outage {
  /** The last answer before, and the first after. */
  readonly last: Visit;
  readonly first: Visit;
  readonly victim: Machine;
  /** Where it came back. */
  readonly home: Machine;
}

const kinds = ["volume", "suspect", "lost", "released", "placed"];

/**
 * Tells where the seconds of an outage went: what the cluster agreed on, and when systemd began and finished these units on
 * the machine where they run now. Machines of a rig share the host's clock.
 */
export async function tellParts(cluster: Cluster, outage: Outage, units: readonly string[]): Promise<void> {
  const { last, first, victim, home } = outage;
  const { machines } = cluster.rig;

  const named = (text: string) =>
    machines.reduce((line, { machineId, name }) => line.replaceAll(machineId, name), text);

  const { events } = await cluster.client(home).call("GET /v1/events");
  const told = events
    .filter(({ kind, at }) => kinds.includes(kind) && at >= last.at && at <= first.at)
    .map(({ at, message }) => ({ at, what: named(message) }));

  const done = (await Promise.all(units.map((unit) => timesOf(home, unit)))).flat();
  const marks: Mark[] = [
    { at: last.at, what: `the last answer of ${victim.name}` },
    ...told,
    ...done.filter(({ at }) => at >= last.at && at <= first.at),
    { at: first.at, what: `the first answer of ${home.name}` },
  ];

  for (const { at, what } of marks.sort((a, b) => a.at - b.at)) {
    say(`${((at - last.at) / 1000).toFixed(3).padStart(7)} s  ${what}`);
  }
}

/** When a unit began to start, and when it had, as systemd says. */
async function timesOf(machine: Machine, unit: string): Promise<Mark[]> {
  const begun = ["InactiveExitTimestamp", `systemd on ${machine.name} starts ${unit}`] as const;
  const active = ["ActiveEnterTimestamp", `${unit} is active`] as const;
  const properties = [begun, active].map(([name]) => `--property=${name}`);
  const shown = await machine.exec("systemctl", "show", "--timestamp=us+utc", ...properties, unit);

  return [begun, active].flatMap(([name, what]) => {
    const time = new RegExp(`^${name}=\\w+ (\\S+) (\\S+) UTC$`, "m").exec(shown);
    return time ? [{ at: Date.parse(`${time[1]}T${time[2]}Z`), what }] : [];
  });
}
