// Checks the Address= of submitted units, and refuses an address that another unit already has.

import type { RequestHooks, UnitWarning } from "../../core/leader/requests/hooks.ts";
import { notSeparately } from "../../core/leader/requests/submit.ts";
import { contextOf, valuesOf } from "../../core/unit/parse-context.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { FlotillaError } from "../../util/error.ts";
import { addressOfUnit, bindingOptions, isTranslated } from "./options.ts";
import { addressUnitsFor } from "./scripts.ts";

/** `tie` is the option that would place the unit with the owner. */
const addressTaken = (at: string, ip: string, owner: string, tie?: string): FlotillaError =>
  new FlotillaError("address-taken", `${ip} is already the address of ${owner}`, {
    at,
    hint: tie
      ? `only one unit can hold an address; to run on the same machine, set ${tie} in [X-Fleet]`
      : "choose an address that is not in use on the network",
  });

/** No machine has an address that its provider translates. */
function bindingFaults(unit: Unit): UnitWarning[] {
  const { addressHook, addresses } = unit.flotilla;
  if (!isTranslated(addressHook)) return [];

  return bindingOptions
    .flatMap(([section, key]) => valuesOf(contextOf(unit), section, key))
    .flatMap(({ text, line }) =>
      addresses
        .filter(({ ip }) => text.split(/[^\d.]+/).includes(ip))
        .map(({ ip }) => ({
          line,
          message: `${addressHook?.provider} translates ${ip}, so a socket that is bound to it gets no clients; listen on 0.0.0.0, and if the service only announces the address, pass it in Environment=`,
          isFault: true,
        })),
    );
}

export const hooks: RequestHooks = {
  warnings: (_, unit) => bindingFaults(unit),
  partsFor: addressUnitsFor,
  checkClaim: ({ state }, unit, part, rival) => {
    const ip = addressOfUnit(part);
    if (ip === undefined) return;
    if (rival !== undefined) throw addressTaken(unit, ip, rival, `MachineOf=${rival}`);

    const machine = [...state.machines.values()].find(({ address }) => address === ip);
    if (machine) throw addressTaken(unit, ip, `machine ${machine.id}`);
  },
  checkSeparate: (part, owner) => {
    if (owner !== undefined && addressOfUnit(part) !== undefined) {
      throw notSeparately("address-part", part, "holds the address", owner);
    }
  },
};
