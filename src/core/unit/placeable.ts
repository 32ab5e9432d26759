import { FlotillaError } from "../../util/error.ts";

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
