import { FlotillaError } from "../../util/error.ts";
import { refuseUnplaceable } from "./placeable.ts";

export const unitTypes = [
  "service",
  "socket",
  "timer",
  "path",
  "device",
  "mount",
  "automount",
  "swap",
  "target",
  "slice",
  "scope",
] as const;
export type UnitType = (typeof unitTypes)[number];

/** In bytes: systemd's UNIT_NAME_MAX without the final zero. */
const maxLength = 255;
/** Types that have the name of a path or a cgroup, so `@` cannot be in them. */
const withoutTemplates: readonly UnitType[] = ["device", "mount", "automount", "swap", "slice", "scope"];

/** The parts of a unit's name: `app@1.service` has the prefix `app`, the instance `1`, the type `service`. */
export interface UnitName {
  readonly name: string;
  readonly prefix: string;
  /** Undefined without an `@`, empty for a template. */
  readonly instance: string | undefined;
  readonly type: UnitType;
  readonly isTemplate: boolean;
  /** The template that an instance is made from: `app@.service` for `app@1.service`. */
  readonly template: string | undefined;
}

/** Parses a name as systemd's unit_name_is_valid() does. @throws FlotillaError `unit-name-invalid` */
export function parseUnitName(name: string): UnitName {
  const dot = name.lastIndexOf(".");
  const stem = name.slice(0, Math.max(dot, 0));
  const suffix = name.slice(dot + 1);
  const type = unitTypes.find((known) => known === suffix);
  const at = stem.indexOf("@");
  const refuse = (why: string, hint?: string) =>
    new FlotillaError("unit-name-invalid", `invalid unit name ${JSON.stringify(name)}: ${why}`, { hint });

  if (name.length > maxLength) throw refuse(`longer than ${maxLength} characters`);
  if (type === undefined) refuseUnplaceable(name);
  if (dot < 0 || type === undefined)
    throw refuse("the unit type suffix is missing or unknown", `valid suffixes: .${unitTypes.join(" .")}`);
  if (stem === "" || at === 0) throw refuse(`the name is empty before ${at === 0 ? "@" : "the type suffix"}`);
  const strange = /[^a-zA-Z0-9:_.@\\-]/u.exec(stem);
  if (strange)
    throw refuse(
      `it contains ${JSON.stringify(strange[0])}`,
      "escape the name with systemd-escape(1), or rename the unit",
    );
  if (at < 0)
    return { name, prefix: stem, instance: undefined, type, isTemplate: false, template: undefined };
  if (withoutTemplates.includes(type)) throw refuse(`${type} units cannot be templates or instances`);

  const prefix = stem.slice(0, at);
  const instance = stem.slice(at + 1);
  const template = instance === "" ? undefined : `${prefix}@.${type}`;
  return { name, prefix, instance, type, isTemplate: instance === "", template };
}

/** Whether `name` could be the name of a unit. */
export function isUnitName(name: string): boolean {
  try {
    parseUnitName(name);
    return true;
  } catch {
    return false;
  }
}
