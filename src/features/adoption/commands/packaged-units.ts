// A directory may have drop-ins without their unit file. This file then takes the unit from the package on the
// machines, with the drop-ins that they have for it, and with the sockets and timers that start it. It refuses whatever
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
  const [copy] = machines.flatMap((machine) => copyOn(machine, name) ?? []);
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

/** The unit as a machine has it, without the drop-ins that the directory replaces. */
function definitionOn(
  host: MachineWithPackages,
  copy: PackagedUnit,
  { path, files }: LoneDropIns,
): Definition {
  const effective = new Map(copy.dropIns.map((dropIn) => [basename(dropIn.path), dropIn]));
  for (const { name, text } of files) {
    const other = effective.get(name);
    effective.delete(name);
    if (!other?.path.startsWith("/etc/") || other.text === text) continue;

    throw new FlotillaError(
      "package-differs",
      `${other.path} on ${callAll([host])} would override this drop-in`,
      {
        at: `${path}.d/${name}`,
        hint: "remove that file and run systemctl daemon-reload there, or give this one another name",
      },
    );
  }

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
  const lacking = hosts.filter((host) => !copyOn(host, name));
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

  const variants = new Map<
    string,
    { definition: Definition; copy: PackagedUnit; hosts: MachineWithPackages[] }
  >();
  for (const host of hosts) {
    const copy = copyOn(host, name) ?? sample;
    const definition = definitionOn(host, copy, lone);
    const key = JSON.stringify(definition);
    variants.set(key, { definition, copy, hosts: [...(variants.get(key)?.hosts ?? []), host] });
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

  const isCommon = (dropIn: PackagedUnit["dropIns"][number]): boolean =>
    lone.files.some((file) => file.name === basename(dropIn.path)) ||
    all.every(({ copy }) =>
      copy.dropIns.some(({ path, text }) => path === dropIn.path && text === dropIn.text),
    );

  const local = all.flatMap(({ copy, hosts }) =>
    copy.dropIns
      .filter((one) => one.path.startsWith("/etc/") && !isCommon(one))
      .map(({ path }) => `${path} on ${callAll(hosts)}`),
  );

  const message = `the machines have different copies of ${name}: ${local.length > 0 ? local.join("; ") : all.map(({ hosts }) => `one on ${callAll(hosts)}`).join("; ")}`;
  const hint =
    local.length > 0
      ? `copy such a drop-in into ${basename(at)}, so that it follows the service, or remove it`
      : `install the same version of ${sample.package || "the package"} on all of them`;

  const unchanged = all.find(
    ({ definition: { text, dropIns } }) =>
      text === current?.text &&
      dropIns.every((one) => current.files?.some((file) => file.name === one.name && file.text === one.text)),
  );
  if (!unchanged) throw new FlotillaError("package-differs", message, { at, hint });

  warn({ at, message: `${message}; the cluster keeps its present one; ${hint}` });
  return unchanged.definition;
}
