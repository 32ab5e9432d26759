import { z } from "zod";
import type { Signal } from "../dbus/bus.ts";
import { type Properties, parseBody, propertiesSchema, type Value } from "../dbus/value.ts";

/** A unit as systemd sees it. */
export interface UnitState {
  readonly name: string;
  /** "loaded", "not-found", "bad-setting", "error", "masked" */
  readonly load: string;
  /** "active", "reloading", "inactive", "failed", "activating", "deactivating" */
  readonly active: string;
  /** Depends on the type: "running", "exited", "mounted", "dead". */
  readonly sub: string;
  /** When it came into this state: microseconds since the epoch on the machine's clock, for people only. */
  readonly sinceUs?: number;
  /** How the service's run went, with the change that ends it. */
  readonly run?: Run;
}

const changedSchema = z.tuple([z.string(), propertiesSchema, z.array(z.string())]);
const listedSchema = z.tuple([z.array(z.array(z.union([z.string(), z.number()])))]);

/** What a PropertiesChanged signal tells. */
export const changedProperties = (signal: Signal): Properties =>
  parseBody(changedSchema, signal.body(), signal.member)[1];

/** The unit's state in a PropertiesChanged signal. The signal lacks the load state, so `load` is the last known one. */
export function changedState(signal: Signal, name: string, load: string): UnitState | undefined {
  if (signal.member !== "PropertiesChanged") return undefined;
  // Each change is reported once for the unit and once for its type. Only the former has the states.
  if (signal.arg0 !== "org.freedesktop.systemd1.Unit") return undefined;
  const properties = changedProperties(signal);
  const [active, sub] = [properties.get("ActiveState"), properties.get("SubState")];
  if (typeof active !== "string" || typeof sub !== "string") return undefined;
  return { name, load, active, sub, ...readSince(properties.get("StateChangeTimestamp")) };
}

/** systemd says 0 of a unit that has never changed. */
export const readSince = (since: Value | undefined): Pick<UnitState, "sinceUs"> =>
  typeof since === "bigint" && since > 0n ? { sinceUs: Number(since) } : {};

/** The answer to ListUnitsByNames: a(ssssssouso), of which we take name, load, active and sub. */
export function listedStates(body: readonly Value[]): UnitState[] {
  const [rows] = parseBody(listedSchema, body, "ListUnitsByNames");
  return rows.map(([name, , load, active, sub]) => ({
    name: String(name),
    load: String(load),
    active: String(active),
    sub: String(sub),
  }));
}

const prefix = "/org/freedesktop/systemd1/unit/";

/** The D-Bus object path of a unit: every byte but letters and digits becomes _xx, and so does a leading digit. */
export const unitPath = (name: string): string => {
  const escaped = (byte: string) => `_${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;
  return (
    prefix +
    Buffer.from(name)
      .toString("latin1")
      .replace(/^\d|[^A-Za-z0-9]/g, escaped)
  );
};

/** The unit of an object path; undefined when it is not a unit's. */
export function unitOfPath(path: string): string | undefined {
  if (!path.startsWith(prefix)) return undefined;
  const bytes = path
    .slice(prefix.length)
    .replace(/_([0-9a-f]{2})/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
  return Buffer.from(bytes, "latin1").toString("utf8");
}

/** A run of a Type=oneshot service that has ended. */
export interface Run {
  /** Milliseconds since the epoch on the machine's clock. */
  readonly startedAtMs: number;
  /** The last command exited with status 0, and systemd reports no problem. */
  readonly isGood: boolean;
  /** Found afterwards, so nobody knows to which start it belongs. */
  readonly isPast?: true;
}

const monotonic = (what: string): string => `${what}TimestampMonotonic`;

/** As waitid(2) has it. */
const CLD_EXITED = 1;

/**
 * Follows all signals of one connection, in order, and reports how a service's run ended, with the signal that brings the
 * service to rest. A later question would be too late: systemd forgets an idle unit that nothing refers to.
 */
export function createRunFollower(): (signal: Signal, state: UnitState | undefined) => Run | undefined {
  // systemd reports the properties of the service just before those of the unit (see its send_changed_signal).
  let ofType: Signal | undefined;
  return (signal, state) => {
    if (signal.member === "PropertiesChanged" && signal.arg0 === "org.freedesktop.systemd1.Service")
      ofType = signal;
    const service = ofType;
    const isAtRest = state?.active === "inactive" || state?.active === "failed";
    if (!isAtRest || service?.path !== signal.path || !state.name.endsWith(".service")) return undefined;
    const [run, unit] = [changedProperties(service), changedProperties(signal)];
    return judgeRun({ get: (name) => run.get(name) ?? unit.get(name) });
  };
}

/** How the run with these properties went; undefined: they describe no run. */
export function judgeRun(properties: Properties): Run | undefined {
  const startedUs = properties.get("InactiveExitTimestamp");
  const startedAt = properties.get(monotonic("InactiveExit"));
  const endedAt = properties.get(monotonic("ExecMainExit"));
  if (typeof startedUs !== "bigint" || typeof startedAt !== "bigint" || typeof endedAt !== "bigint")
    return undefined;
  // If the service was stopped before its command began, these are the values of the run before.
  const isOfThisRun = startedAt > 0n && endedAt >= startedAt;
  const hasExitedWell =
    properties.get("ExecMainCode") === CLD_EXITED && properties.get("ExecMainStatus") === 0;
  const isSatisfied = properties.get("Result") === "success" && properties.get("ActiveState") === "inactive";
  return { startedAtMs: Number(startedUs / 1000n), isGood: isOfThisRun && hasExitedWell && isSatisfied };
}
