// A directory may have drop-ins without their unit file. This file then takes the unit from the package on the
// machines, with the drop-ins that packages add to it, and with the sockets and timers that start it. It refuses whatever
// would make the service differ between machines. Start at `takePackagedUnits`.

import { basename, dirname, join } from "node:path";
import type { Client } from "../../../api/client/client.ts";
import { parseKnown } from "../../../api/client/known-unit.ts";
import type { UnitArgument } from "../../../cli/arguments/unit-args.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import type { KnownUnit, Warning } from "../../../cli/units/resolve.ts";
import { admits } from "../../../core/schedule/fleet-rules.ts";
import { dropInMode } from "../../../core/unit/attachment.ts";
import { asPackaged, isPackaged } from "../../../core/unit/packaged.ts";
import { type GivenFile, parseUnit, type Unit } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { MachineWithPackages, PackagedUnit } from "../routes.ts";

/** The drop-ins of a unit that has no file. */
export interface LoneDropIns {
  /** Where the unit's file would be. */
  readonly path: string;
  readonly files: readonly GivenFile[];
}

export const readMachines = async (
  client: Client,
  names: readonly string[],
): Promise<readonly MachineWithPackages[]> =>
  (await client.call("POST /v1/packaged-units", { body: { names: [...names] } })).machines;

export const callAll = (machines: readonly MachineWithPackages[]): string =>
  machines
    .map(({ machine }) => callMachine(machine))
    .sort()
    .join(", ");

export const copyOn = ({ units }: MachineWithPackages, name: string): PackagedUnit | undefined =>
  units.find((unit) => unit.name === name);

/**
 * The units for these drop-ins, and their companions. `own` are the names of the directory's other units.
 * @throws FlotillaError `drop-in-alone`, `package-missing`, `package-differs`
 */
export async function takePackagedUnits(
  client: Client,
  lone: readonly LoneDropIns[],
  own: readonly string[],
  known: readonly KnownUnit[],
  warn: (warning: Warning) => void,
): Promise<UnitArgument[]> {
  const deployed = known.filter((unit) => isPackaged(unit) && !unit.isDestroyed);
  const taken: UnitArgument[] = [];
  const seen = new Set([...own, ...lone.map(({ path }) => basename(path))]);

  // A companion is needed on the machines of the unit that has brought it along.
  let pending: (LoneDropIns & { readonly fleet?: Unit["fleet"] })[] = [...lone];
  while (pending.length > 0) {
    const batch = pending;
    const machines = await readMachines(
      client,
      batch.map(({ path }) => basename(path)),
    );

    pending = [];
    for (const { path, files, fleet: inherited } of batch) {
      const name = basename(path);
      const sample = expectPackage(path, machines);
      const attached = files.map((file) => ({ ...file, mode: dropInMode, isSecret: false }));
      const fleet = inherited ?? parseUnit(name, sample.text, path, attached).fleet;
      const hosts = machines.filter((one) => !one.problem && admits({ ...one.machine, ...one }, fleet));
      const current = deployed.find((unit) => unit.name === name);
      const { text, dropIns } = chooseDefinition({ path, files }, sample, hosts, current, warn);
      taken.push({ name, path, template: undefined, rendered: text, dropIns });

      const companions = [
        ...machines.flatMap((machine) => copyOn(machine, name)?.companions ?? []),
        ...deployed.filter((unit) => parseKnown(unit).triggers.includes(name)).map((unit) => unit.name),
      ];

      for (const other of companions) {
        if (!seen.has(other)) pending.push({ path: join(dirname(path), other), files: [], fleet });
        seen.add(other);
      }
    }
  }

  return taken;
}

/** Returns the copy of some machine. */
function expectPackage(path: string, machines: readonly MachineWithPackages[]): PackagedUnit {
  const name = basename(path);
  const [copy] = machines
    .flatMap((machine) => copyOn(machine, name) ?? [])
    .filter(({ text, aliasOf }) => text || aliasOf);
  if (copy && copy.aliasOf === undefined) return copy;

  const unread = machines.filter(({ problem }) => problem);
  const message = copy
    ? `${name} is only an alias of ${copy.aliasOf}`
    : `these drop-ins have no unit file ${name}, and no package provides one${unread.length > 0 ? ` (cannot read ${callAll(unread)}: ${unread[0]?.problem})` : ""}`;

  throw new FlotillaError("drop-in-alone", message, {
    at: `${path}.d`,
    hint: copy
      ? `rename the directory to ${copy.aliasOf}.d`
      : "put the drop-in directory next to its unit file, or add the service's package to packages in cluster.toml and run flotillactl bootstrap",
  });
}

interface Definition {
  readonly text: string;
  readonly dropIns: readonly GivenFile[];
}

/** Whether a drop-in is the administrator's, and not a package's. */
export const isOwnDropIn = ({ path }: PackagedUnit["dropIns"][number]): boolean => path.startsWith("/etc/");

/** The unit as a machine's packages have it, without the drop-ins that the directory replaces. */
function definitionOf(copy: PackagedUnit, { files }: LoneDropIns): Definition {
  const effective = new Map(
    copy.dropIns.filter((one) => !isOwnDropIn(one)).map((one) => [basename(one.path), one]),
  );
  for (const { name } of files) effective.delete(name);

  const dropIns = [...effective].map(([name, { text }]): GivenFile => ({ kind: "drop-in", name, text }));
  return { text: asPackaged(copy.text), dropIns: dropIns.sort((a, b) => (a.name < b.name ? -1 : 1)) };
}

/** The definition that all `hosts` have. While an update has reached only some of them, the `current` one stays. */
function chooseDefinition(
  lone: LoneDropIns,
  sample: PackagedUnit,
  hosts: readonly MachineWithPackages[],
  current: KnownUnit | undefined,
  warn: (warning: Warning) => void,
): Definition {
  const { name } = sample;
  const at = `${lone.path}.d`;
  const lacking = hosts.filter((host) => !copyOn(host, name)?.text);
  if (lacking.length > 0) {
    const entry = sample.package ? `"${sample.package}"` : "its package";
    throw new FlotillaError(
      "package-missing",
      `${name} may run on ${callAll(lacking)}, where no package provides it`,
      {
        at,
        hint: `add ${entry} to packages in cluster.toml and run flotillactl bootstrap, or restrict the unit with MachineMetadata=`,
      },
    );
  }

  const variants = new Map<string, { definition: Definition; hosts: MachineWithPackages[] }>();
  for (const host of hosts) {
    const definition = definitionOf(copyOn(host, name) ?? sample, lone);
    const key = JSON.stringify(definition);
    variants.set(key, { definition, hosts: [...(variants.get(key)?.hosts ?? []), host] });
  }

  const all = [...variants.values()];
  const [first] = all;
  if (!first) {
    throw new FlotillaError("package-missing", `no machine that may run ${name} can be read`, {
      at,
      hint: "check the machines and their metadata with flotillactl list-machines",
    });
  }

  if (all.length === 1) return first.definition;

  const message = `the machines have different copies of ${name}: ${all.map(({ hosts }) => `one on ${callAll(hosts)}`).join("; ")}`;
  const hint = `install the same version of ${sample.package || "the package"} on all of them`;

  const unchanged = all.find(
    ({ definition: { text, dropIns } }) =>
      text === current?.text &&
      dropIns.every((one) => current.files?.some((file) => file.name === one.name && file.text === one.text)),
  );
  if (!unchanged) throw new FlotillaError("package-differs", message, { at, hint });

  warn({ at, message: `${message}; the cluster keeps its present one; ${hint}` });
  return unchanged.definition;
}
