// A unit's name has a meaning: `app@1.service` is an instance of a template, and `mnt-data.mount` stands for a path.
// This file parses names, escapes paths and text for them, and expands specifiers such as %i, all as systemd does.

import { FlotillaError } from "../../util/error.ts";
import { normalizePath } from "./values.ts";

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
  if (dot < 0 || type === undefined) {
    throw refuse("the unit type suffix is missing or unknown", `valid suffixes: .${unitTypes.join(" .")}`);
  }

  if (stem === "" || at === 0) throw refuse(`the name is empty before ${at === 0 ? "@" : "the type suffix"}`);

  const strange = /[^a-zA-Z0-9:_.@\\-]/u.exec(stem);
  if (strange) {
    throw refuse(
      `it contains ${JSON.stringify(strange[0])}`,
      "escape the name with systemd-escape(1), or rename the unit",
    );
  }

  if (at < 0) {
    return { name, prefix: stem, instance: undefined, type, isTemplate: false, template: undefined };
  }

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

/** podman-systemd.unit(5). */
const quadletTypes = ["container", "volume", "network", "pod", "kube", "image", "build"] as const;

const quadlet = [
  "it is a Quadlet file, which podman's generator must first convert to a service",
  "pass the path of a .container, .volume, .network or .image file to flotillactl, which converts it on a machine; for other types, submit the output of QUADLET_UNIT_DIRS=DIR /usr/lib/systemd/system-generators/podman-system-generator --dryrun (podman 4.4 or newer)",
] as const;

/** Types that cannot be scheduled, with the reason and a hint. */
const unplaceable = new Map(
  Object.entries<readonly [why: string, hint: string]>({
    device: [
      "device units are created by the kernel and udev",
      "add metadata to the machine and use MachineMetadata=, or add BindsTo= for the device to the unit that needs it",
    ],
    scope: [
      "scope units are created at run time and have no unit file",
      "submit a service instead; systemd-run --scope creates scopes",
    ],
    busname: [
      "systemd no longer supports busname units (they were part of kdbus)",
      "use a socket or a service",
    ],
    ...Object.fromEntries(quadletTypes.map((type) => [type, quadlet])),
    snapshot: ["systemd no longer supports snapshot units (since version 228)", "use a target"],
  }),
);

export const unplaceableTypes: readonly string[] = [...unplaceable.keys()];

/** @throws FlotillaError `unit-type-unplaceable` for a type that cannot be scheduled */
export function refuseUnplaceable(name: string): void {
  const type = name.slice(name.lastIndexOf(".") + 1);
  const [why, hint] = unplaceable.get(type) ?? [];
  if (why === undefined || hint === undefined) return;

  throw new FlotillaError("unit-type-unplaceable", `${name} cannot be scheduled: ${why}`, { at: name, hint });
}

const plain = /[a-zA-Z0-9:_.]/;

/** Escapes any text for a unit name, as systemd-escape(1) does. */
export function escapeName(text: string): string {
  let escaped = "";
  for (const byte of Buffer.from(text)) {
    const character = String.fromCharCode(byte);
    if (character === "/") escaped += "-";
    else if (plain.test(character) && !(character === "." && escaped === "")) escaped += character;
    else escaped += `\\x${byte.toString(16).padStart(2, "0")}`;
  }

  return escaped;
}

/** The reverse of escapeName(); undefined for an invalid escape. */
export function unescapeName(escaped: string): string | undefined {
  if (/\\(?!x[0-9a-fA-F]{2})/.test(escaped)) return undefined;

  const bytes = escaped
    .split(/(\\x..)/)
    .map((part) =>
      part.startsWith("\\x") ? Buffer.from(part.slice(2), "hex") : Buffer.from(part.replaceAll("-", "/")),
    );

  return Buffer.concat(bytes).toString();
}

/**
 * `/mnt/data` becomes `mnt-data`, `/` becomes `-`, as `systemd-escape --path`.
 * @throws FlotillaError `unit-path-invalid` for a path that is relative or has a `..`
 */
export function escapePath(path: string): string {
  const normal = normalizePath(path);
  if (normal === undefined) {
    throw new FlotillaError("unit-path-invalid", `not a normalized absolute path: ${JSON.stringify(path)}`, {
      hint: "use a path that starts with / and has no .. components",
    });
  }

  return normal === "/" ? "-" : escapeName(normal.slice(1));
}

/** `mnt-data` becomes `/mnt/data`; undefined for an invalid escape. */
export function unescapePath(escaped: string): string | undefined {
  if (escaped === "-") return "/";
  const path = unescapeName(escaped);
  return path === undefined || path.startsWith("/") ? path : `/${path}`;
}

/** The only name that systemd accepts for the mount unit of this path: `/mnt/data` is `mnt-data.mount`. */
export function mountUnitName(path: string): string {
  return `${escapePath(path)}.mount`;
}

/** fleet's four specifiers and no others, one after the other as in fleet. There is no `%%`. */
export function expandFleetSpecifiers(text: string, unit: UnitName): string {
  return text
    .replaceAll("%n", () => unit.name)
    .replaceAll("%N", () => stemOf(unit))
    .replaceAll("%p", () => unit.prefix)
    .replaceAll("%i", () => unit.instance ?? "");
}

/** Specifiers with the same value for every system service on every machine (systemd.unit(5)). */
const constants: ReadonlyMap<string, string> = new Map([
  ["%", "%"],
  ["t", "/run"],
  ["S", "/var/lib"],
  ["C", "/var/cache"],
  ["L", "/var/log"],
  ["E", "/etc"],
  ["T", "/tmp"],
  ["V", "/var/tmp"],
  ["h", "/root"],
  ["u", "root"],
  ["U", "0"],
  ["g", "root"],
  ["G", "0"],
]);

const machineSpecific = new Set("aAbBdHlmMoqsvwWyY");

/**
 * Expands systemd's specifiers for this unit. Undefined if one has no value here, because it depends on the machine (`%H`) or
 * unescapes an invalid name (`%I`). Unknown specifiers stay as they are, as in systemd.
 */
export function expandSpecifiers(text: string, unit: UnitName): string | undefined {
  if (!text.includes("%")) return text;

  let hasValue = true;
  const expanded = text.replace(/%(.)/gu, (whole, specifier: string) => {
    const ofThisUnit = ofUnit.get(specifier);
    const value = ofThisUnit ? ofThisUnit(unit) : (constants.get(specifier) ?? whole);
    if (value === undefined || machineSpecific.has(specifier)) hasValue = false;
    return value ?? "";
  });

  return hasValue ? expanded : undefined;
}

const ofUnit: ReadonlyMap<string, (unit: UnitName) => string | undefined> = new Map([
  ["n", (unit) => unit.name],
  ["N", stemOf],
  ["p", (unit) => unit.prefix],
  ["P", (unit) => unescapeName(unit.prefix)],
  ["i", (unit) => unit.instance ?? ""],
  ["I", (unit) => unescapeName(unit.instance ?? "")],
  ["j", lastOfPrefix],
  ["J", (unit) => unescapeName(lastOfPrefix(unit))],
  ["f", (unit) => unescapePath(unit.instance ?? unit.prefix)],
]);

function lastOfPrefix({ prefix }: UnitName): string {
  return prefix.slice(prefix.lastIndexOf("-") + 1);
}

function stemOf(unit: UnitName): string {
  return unit.name.slice(0, unit.name.lastIndexOf("."));
}

export const templateOf = (name: string): string | undefined => parseUnitName(name).template;
