// A proxy passes requests to other machines in plain text. This file warns of that when the first HTTPS route is
// submitted, if the machines reach each other at public addresses.

import type { Leader } from "../../../core/leader/leader.ts";
import type { Preparation, Submission } from "../../../core/leader/requests/hooks.ts";
import { storedUnits } from "../../../core/schedule/wanted.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { describeError } from "../../../util/error.ts";
import { isPublicAddress } from "../../../util/networks.ts";
import { sitesOf } from "../decisions/sites.ts";
import type { Exposure } from "../scripts/sites.ts";

const usesTls = (unit: Unit): boolean => !unit.isTemplate && sitesOf(unit).some(({ isSecure }) => isSecure);

/** A machine that does not answer is judged by its address in the cluster. */
const readExposures = ({ view, controllers, log }: Leader): Promise<(Exposure & { address: string })[]> =>
  Promise.all(
    [...view.state.machines.values()].map(async ({ id, address }) => {
      const found = await controllers
        .get(id)
        ?.link?.readExposure()
        .catch((error) => {
          log("warning", `public addresses were not checked: ${describeError(error)}`, { machine: id });
          return undefined;
        });

      return {
        address,
        publicAddresses: [address].filter(isPublicAddress),
        sourceAddresses: [],
        isNetworkPrivate: false,
        ...found,
      };
    }),
  );

/** Warns only once, because the cluster cannot see a remedy such as the provider's VPN. */
export async function warnOfExposure({ leader, units }: Submission): Promise<Preparation> {
  const warnings = new Map<string, string>();
  const preparation = { partsFor: () => [], warnings };
  const firstSecure = units.find(usesTls);
  if (!firstSecure || storedUnits(leader.view).some(usesTls)) return preparation;

  const machines = await readExposures(leader);
  const isPrivate = machines.length < 2 || machines.some(({ isNetworkPrivate }) => isNetworkPrivate);
  const crossed = machines.find(({ address, publicAddresses }) => publicAddresses.includes(address));
  if (crossed && !isPrivate) {
    const message = `the proxies pass HTTPS requests on in plain text, between public addresses such as ${crossed.address}; give the machines addresses in a private network or a VPN (docs/guides/security.md)`;
    warnings.set(firstSecure.name, message);
  }

  return preparation;
}
