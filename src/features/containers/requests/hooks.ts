// Compares new definitions with the volumes and containers that Podman already has on the machines.

import { givenName } from "../../../core/cluster/machine-names.ts";
import type { Preparation, RequestHooks, Submission } from "../../../core/leader/requests/hooks.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import { isRedefined, objectOf, settingOf } from "../options/objects.ts";
import { ownContainerNameOf } from "../scripts/namesake.ts";

async function prepare(submission: Submission): Promise<Preparation> {
  const warnings = await describeNamesakes(submission);
  for (const unit of submission.units) {
    const warning = await checkVolume(submission, unit);
    if (warning) warnings.set(unit.name, warning);
  }

  return { partsFor: () => [], warnings };
}

/** Names the owner's containers that a start of these units would set aside, by unit. */
async function describeNamesakes({ leader, units }: Submission): Promise<Map<string, string>> {
  const names = units.flatMap((unit) => ownContainerNameOf(unit) ?? []);
  if (names.length === 0) return new Map();

  const found = await Promise.all(
    [...leader.view.state.machines.values()].map(async (machine) => {
      // The start protects the container in any case, so a machine that does not answer is no reason to refuse.
      const asked = leader.controllers.get(machine.id)?.link?.findNamesakes(names);
      return { at: givenName(machine) ?? machine.address, kept: await asked?.catch(() => undefined) };
    }),
  );

  return new Map(
    units.flatMap((unit) => {
      const name = ownContainerNameOf(unit) ?? "";
      const fates = found.flatMap(({ at, kept }) =>
        kept?.has(name)
          ? `${at} has another container named ${name}; a start there stops it for good, and keeps it as ${kept.get(name)}`
          : [],
      );

      return fates.length > 0 ? [[unit.name, fates.join("; ")]] : [];
    }),
  );
}

/**
 * A Podman volume keeps the settings with which it was created. With a changed definition, a container would keep its
 * storage here, and get another after a move. The volume may hold data, so only the user can remove it.
 * Returns a warning. @throws FlotillaError `volume-changed`
 */
async function checkVolume({ leader, options }: Submission, unit: Unit): Promise<string | undefined> {
  const volume = objectOf("Volume", unit.text);
  if (!volume) return undefined;

  const { units, machines } = leader.view.state;
  const former = objectOf("Volume", units.get(unit.name)?.text);
  const isChanged = options.replace && isRedefined(former, volume);
  if (former?.name === volume.name && !isChanged) return undefined;

  const found = await Promise.all(
    [...machines.values()].map(async ({ id, address }) => {
      // A machine that does not answer may have the volume.
      const asked = leader.controllers.get(id)?.link?.readVolumeDevice(volume.name);
      return { address, device: await asked?.catch(() => undefined) };
    }),
  );

  const wanted = settingOf(volume, "Device");
  const holders = found.filter(({ device }) => device !== null);

  // Only the machine knows the value of a specifier or variable.
  const isLiteral = !/[%$"\\]/.test(wanted ?? "");
  const others = holders.filter(
    ({ device }) => isLiteral && device !== undefined && device !== (wanted ?? ""),
  );

  const remedy = `give it a new name, or stop its containers, save its data, and run podman volume rm ${volume.name} there`;
  const describe = (some: typeof found, what: string): string =>
    `the volume ${volume.name} keeps its former ${what} on ${some.map(({ address }) => address).join(", ")}, so a move would switch to the new`;

  if (isChanged && former && settingOf(former, "Device") !== wanted && others.length > 0) {
    throw new FlotillaError("volume-changed", describe(others, "device"), { at: unit.name, hint: remedy });
  }

  if (others.length > 0) return `${describe(others, "device")}; ${remedy}`;
  return isChanged && holders.length > 0 ? `${describe(holders, "settings")}; ${remedy}` : undefined;
}

export const hooks: RequestHooks = {
  prepare,
  beforeStart: ({ healthChecks }, names) => healthChecks.settle(names),
};
