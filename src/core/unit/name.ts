import { FlotillaError } from "../../util/error.ts";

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

/** podman-systemd.unit(5). */
const quadletTypes = ["container", "volume", "network", "pod", "kube", "image", "build"] as const;
const quadlet = [
  "it is a Quadlet file, which podman's generator must first convert to a service",
  "pass the path of a .container, .volume, .network or .image file to flotillactl, which converts it on a machine; for other types, submit the output of QUADLET_UNIT_DIRS=DIR /usr/lib/systemd/system-generators/podman-system-generator --dryrun (podman 4.4 or newer)",
] as const;

/** Types that nobody can put on a machine: the reason, and what to do instead. */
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
