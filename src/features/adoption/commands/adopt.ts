// The part of `apply` that concerns services which already run from their package. It says what would happen to them,
// asks for consent, and gives them back if they fail in the cluster. The leader stops them: see ../controller.ts.

import type { Client } from "../../../api/client/client.ts";
import { confirm, tell, tellError } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import type { Candidate } from "../../../cli/units/resolve.ts";
import { judge } from "../../../cli/units/verdict.ts";
import type { Catalog } from "../../../core/schedule/catalog.ts";
import { admits } from "../../../core/schedule/fleet-rules.ts";
import { isPackaged } from "../../../core/unit/packaged.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isBelow } from "../../../core/unit/values.ts";
import { FlotillaError, hasCode } from "../../../util/error.ts";
import type { MachineWithPackages } from "../routes.ts";
import { handBack } from "./hand-back.ts";
import { callAll, copyOn, isOwnDropIn, readMachines } from "./packaged-units.ts";

/** A unit of a package that the cluster is about to take over. */
export interface Adoption {
  readonly name: string;
  /** It is not in the cluster yet, not even from an interrupted adoption. */
  readonly isNew: boolean;
  readonly running: readonly MachineWithPackages[];
  /** The machines on which it does not run, but would after a boot. */
  readonly enabled: readonly MachineWithPackages[];
  readonly machines: readonly MachineWithPackages[];
  readonly warning: string | undefined;
}

const isInUse = ({ running, enabled }: Adoption): boolean => running.length + enabled.length > 0;

/** The adoptions among units that are to be loaded or launched. @throws FlotillaError `machine-away`, `adoption-refused` */
export async function findAdoptions(
  { client }: Session,
  changes: readonly Candidate[],
  catalog: Catalog,
): Promise<Adoption[]> {
  const coming = changes.filter(
    ({ local, known }) => isPackaged(local?.unit) && !(isPackaged(known) && known?.desired !== "inactive"),
  );
  if (coming.length === 0) return [];

  const names = coming.map(({ name }) => name);
  const machines = await readMachines(client, names);
  const unread = machines.filter(({ problem }) => problem);
  if (unread.length > 0) {
    throw new FlotillaError(
      "machine-away",
      `cannot tell whether ${names.join(", ")} runs on ${callAll(unread)}: ${unread[0]?.problem}`,
      {
        hint: "nothing was changed; an adoption needs every machine, so bring it back or remove it",
      },
    );
  }

  const adoptions = coming.map(({ name, known, local }) => {
    const running = machines.filter((machine) => copyOn(machine, name)?.isRunning);
    const enabled = machines.filter(
      (machine) => copyOn(machine, name)?.isEnabled && !running.includes(machine),
    );
    return {
      name,
      isNew: known === undefined,
      running,
      enabled,
      machines,
      warning: local && describeLocalSettings(local.unit, machines),
    };
  });

  for (const adoption of adoptions) {
    const group = catalog.group(adoption.name).flatMap((name) => catalog.get(name) ?? []);
    const hosts = machines.filter((host) =>
      group.every(({ fleet }) => admits({ ...host.machine, ...host }, fleet)),
    );
    await refuseMove(client, adoption, group, hosts);
    refuseOwnDropIns(adoption.name, hosts);
    refuseLocalSettings(adoption);
  }

  return adoptions;
}

/** On another machine, the service would start without its data. */
async function refuseMove(
  client: Client,
  { name, running }: Adoption,
  group: readonly Unit[],
  hosts: readonly MachineWithPackages[],
): Promise<void> {
  if (running.length === 0) return;

  const names = group
    .flatMap((unit) => [unit.name, ...unit.fleet.machineOf])
    .filter((other) => other !== name);
  const peers = names.length === 0 ? [] : (await client.units({ names: [...new Set(names)] })).units;
  const mayStay = (host: MachineWithPackages): boolean =>
    hosts.includes(host) && peers.every(({ machine }) => !machine || machine.id === host.machine.id);
  if (running.some(mayStay)) return;

  throw new FlotillaError(
    "adoption-refused",
    `${name} runs on ${callAll(running)}, where the cluster could not run it`,
    {
      hint: "nothing was changed; allow that machine in MachineID=, MachineMetadata= and MachineOf=, also of the units that run with it; after the adoption, flotillactl move takes the data along",
    },
  );
}

/** Such a drop-in outranks the cluster's, so an exclusive unit would not start there. */
function refuseOwnDropIns(name: string, hosts: readonly MachineWithPackages[]): void {
  const found = hosts.flatMap((host) =>
    (copyOn(host, name)?.dropIns ?? [])
      .filter(isOwnDropIn)
      .map(({ path }) => `${path} on ${callAll([host])}`),
  );
  if (found.length === 0) return;

  throw new FlotillaError(
    "adoption-refused",
    `${name} has drop-ins that would not follow it: ${found.join("; ")}`,
    {
      hint: `nothing was changed; copy them into ${name}.d in the directory, then delete them on the machine and run systemctl daemon-reload there; the service keeps running`,
    },
  );
}

/** A running service would lose its configuration at the first failover, when nobody is watching. */
function refuseLocalSettings({ running, warning }: Adoption): void {
  if (running.length === 0 || warning === undefined) return;

  throw new FlotillaError("adoption-refused", warning, {
    hint: "nothing was changed; you can also make the files equal on all machines; if they are meant to differ, stop the service first",
  });
}

/** Only `apply` checks an adoption, asks for consent, and can undo it. @throws FlotillaError `adoption-refused` */
export function refuseAdoptions(candidates: readonly Candidate[]): void {
  const found = candidates.find(({ local, known }) => isPackaged(local?.unit) && !isPackaged(known));
  if (!found) return;

  throw new FlotillaError(
    "adoption-refused",
    `${found.name} would replace the unit of a package on every machine`,
    {
      hint: "nothing was changed; run flotillactl apply with its directory",
    },
  );
}

export const describeAdoptions = (adoptions: readonly Adoption[]): string[] =>
  adoptions.filter(isInUse).map(({ name, running, enabled }) => {
    const uses = [
      ...(running.length > 0 ? [`runs on ${callAll(running)}`] : []),
      ...(enabled.length > 0 ? [`is enabled on ${callAll(enabled)}`] : []),
    ];

    const effect = running.length > 0 ? "it restarts once, and then only" : "from now on, only";
    return `adopt    ${name}: the package's unit ${uses.join(" and ")}; ${effect} the cluster starts it`;
  });

/** Configuration that would not follow a service. The backups of editors and package managers do not count. */
function describeLocalSettings(
  { name, flotilla, fleet }: Unit,
  machines: readonly MachineWithPackages[],
): string | undefined {
  const hosts = machines.filter(
    (host) => copyOn(host, name)?.isRunning || admits({ ...host.machine, ...host }, fleet),
  );
  const all = hosts.flatMap((host) => copyOn(host, name) ?? []).map(({ settings }) => settings);
  const differing = [...new Set(all.flatMap(Object.keys))]
    .filter((path) => !/(~|\.(bak|orig|swp|(dpkg|ucf)-\w+|rpm(new|save)))$/.test(path))
    .filter((path) => new Set(all.map((settings) => settings[path])).size > 1)
    .filter((path) => !flotilla.files.some((file) => file.path !== undefined && isBelow(path, file.path)));

  return differing.length === 0 || !name.endsWith(".service")
    ? undefined
    : `the configuration of ${name} differs between the machines in ${differing.join(", ")}; to keep it after a move, copy such a file into the directory, and add File=NAME:PATH or Secret=NAME:PATH`;
}

export const adoptionsAsJson = (adoptions: readonly Adoption[]) =>
  adoptions.filter(isInUse).map(({ name, running, enabled }) => ({
    unit: name,
    running: running.map(({ machine }) => machine.id),
    enabled: enabled.map(({ machine }) => machine.id),
  }));

/** @throws FlotillaError `not-confirmed` */
export async function confirmAdoptions(
  { signal }: Session,
  adoptions: readonly Adoption[],
  isGiven = false,
): Promise<void> {
  const names = adoptions.filter(isInUse).map(({ name }) => name);
  if (names.length === 0 || isGiven || (await confirm(`Adopt ${names.join(", ")}`, signal))) return;

  throw new FlotillaError("not-confirmed", "nothing was changed", {
    hint: "confirm at the prompt, or use --adopt",
  });
}

/** The units that were started at boot. They have to run again, without waiting for their socket or timer. */
export const enabledAndRunning = (adoptions: readonly Adoption[]): string[] =>
  adoptions
    .filter(({ name, running }) => running.some((host) => copyOn(host, name)?.isEnabled))
    .map(({ name }) => name);

/** Gives the new units that have failed back to their packages, each with the adopted units of its group. */
export async function undoFailedAdoptions(
  session: Session,
  adoptions: readonly Adoption[],
  groupOf: (name: string) => readonly string[],
): Promise<void> {
  const fresh = adoptions.filter(({ isNew }) => isNew);
  if (!fresh.some(isInUse)) return;

  const { units } = await session.client.units({ names: fresh.map(({ name }) => name) });
  const groups = new Map<string, Adoption[]>();
  for (const unit of units) {
    const { kind } = judge(
      unit,
      "launched",
      unit.observed.map(({ machine }) => machine.id),
    );
    const group = fresh.filter(({ name }) => groupOf(unit.name).includes(name));
    if (unit.desired === "launched" && kind !== "reached" && group.some(isInUse))
      groups.set(group[0]?.name ?? "", group);
  }

  for (const group of groups.values()) {
    const names = group.map(({ name }) => name);
    const shares = (group[0]?.machines ?? []).map((host) => ({
      machine: host.machine.id,
      names,
      launched: group.filter(({ running }) => running.includes(host)).map(({ name }) => name),
    }));

    tell(`Undoing the adoption of ${names.join(", ")}`);
    const kept = await handBack(session, names, shares, { isUndo: true }).catch((error) => {
      if (hasCode(error, "interrupted")) throw error;
      tellError(error);
      return [];
    });

    if (kept.length === shares.length) tell(`The package's ${names.join(", ")} is as it was before`);
    else await tellWhatRuns(session.client, group);
  }
}

/** Reports on an undo that has not succeeded on every machine. */
async function tellWhatRuns(client: Client, group: readonly Adoption[]): Promise<void> {
  const names = group.map(({ name }) => name);
  const now = await readMachines(client, names);

  for (const { name, running } of group) {
    for (const host of now.filter(({ machine }) => running.some((one) => one.machine.id === machine.id))) {
      const where = callAll([host]);
      if (copyOn(host, name)?.isRunning) tell(`The package's ${name} runs again on ${where}`);
      else tell(`Warning: the package's ${name} ${host.problem ? "may be" : "is"} down on ${where}`);
    }
  }

  tell(
    `Note: the undo did not succeed on every machine; if a service is down, run flotillactl destroy --keep-running ${names.join(" ")} once its machine is reachable, or systemctl start there if the cluster no longer knows it`,
  );
}
