import { z } from "zod";
import type { LoadedUnit } from "../../lease/loaded-unit.ts";
import type { Bus } from "../dbus/bus.ts";
import {
  isVariant,
  malformed,
  type Properties,
  parseBody,
  propertiesSchema,
  type Variant,
} from "../dbus/value.ts";
import { judgeRun, type Run, readSince, type UnitState, unitPath } from "./unit-state.ts";

const answerSchema = z.tuple([propertiesSchema]);

/**
 * All properties of a unit, in one call. If nothing refers to a resting unit, systemd loads it again for each call, and reports
 * to all its clients a change of every unit that this one names.
 */
async function propertiesOf(bus: Bus, unit: string): Promise<Properties> {
  const body = await bus.call({
    path: unitPath(unit),
    interface: "org.freedesktop.DBus.Properties",
    member: "GetAll",
    args: [""],
  });
  return parseBody(answerSchema, body, "GetAll")[0];
}

/** The properties that `schema` names. */
async function read<T>(schema: z.ZodObject & z.ZodType<T>, bus: Bus, unit: string): Promise<T> {
  const properties = await propertiesOf(bus, unit);
  const values = Object.keys(schema.shape).map((name) => [name, properties.get(name)]);
  const parsed = schema.safeParse(Object.fromEntries(values));
  if (!parsed.success) throw malformed(`${unit} has unexpected properties`);
  return parsed.data;
}

const sinceSchema = z.tuple([z.custom<Variant>(isVariant)]);

/** Since when a unit is in its state: microseconds since the epoch on the machine's clock. Nothing if systemd does not know. */
export async function sinceOf(bus: Bus, unit: string): Promise<Pick<UnitState, "sinceUs">> {
  const member = "Get";
  const args = ["org.freedesktop.systemd1.Unit", "StateChangeTimestamp"];
  const body = await bus.call({
    path: unitPath(unit),
    interface: "org.freedesktop.DBus.Properties",
    member,
    args,
  });
  return readSince(parseBody(sinceSchema, body, member)[0].value);
}

const endSchema = z.object({ Result: z.string(), ExecMainCode: z.number(), ExecMainStatus: z.number() });
/** As waitid(2) has them. */
const CLD_KILLED = 2;
const CLD_DUMPED = 3;
const SIGKILL = 9;
/** Results of a run that systemd itself may have ended with SIGKILL: see Result in org.freedesktop.systemd1(5). */
const killing = new Set(["timeout", "watchdog", "oom-kill", "resources"]);

/** Whether SIGKILL ended a process of the service's last run, as far as systemd tells. */
export async function wasKilled(bus: Bus, unit: string): Promise<boolean> {
  const { Result: result, ExecMainCode: code, ExecMainStatus: status } = await read(endSchema, bus, unit);
  return killing.has(result) || ((code === CLD_KILLED || code === CLD_DUMPED) && status === SIGKILL);
}

/** How the last run of a resting service went, if systemd still knows: it forgets units that nothing refers to. */
export async function lastRun(bus: Bus, unit: string): Promise<Run | undefined> {
  return judgeRun(await propertiesOf(bus, unit));
}

const conditionSchema = z.tuple([z.string(), z.boolean(), z.boolean(), z.string(), z.number()]);
const shownSchema = z.object({
  FragmentPath: z.string(),
  DropInPaths: z.array(z.string()),
  /** Only units with processes have one. */
  Slice: z.string().default(""),
  Requisite: z.array(z.string()),
  Asserts: z.array(conditionSchema),
  NeedDaemonReload: z.boolean(),
  LoadState: z.string(),
});

/** systemd loads the unit if needed. */
export async function showUnit(bus: Bus, unit: string): Promise<LoadedUnit> {
  const shown = await read(shownSchema, bus, unit);
  return {
    fragmentPath: shown.FragmentPath,
    dropInPaths: shown.DropInPaths,
    slice: shown.Slice,
    requisite: shown.Requisite,
    asserts: shown.Asserts.map(describeCondition),
    needDaemonReload: shown.NeedDaemonReload,
    isLoaded: shown.LoadState === "loaded",
  };
}

const describeCondition = ([name, isTrigger, isNegated, parameter]: z.infer<typeof conditionSchema>) =>
  `${name}=${isTrigger ? "|" : ""}${isNegated ? "!" : ""}${parameter}`;
