// A service behind the proxy may also be reachable directly, on its own port of a machine with a public address. This
// file warns of that when the service is submitted.

import type { Leader } from "../../../core/leader/leader.ts";
import type { Preparation, Submission } from "../../../core/leader/requests/hooks.ts";
import { storedUnits } from "../../../core/schedule/wanted.ts";
import { contextOf, valuesOf } from "../../../core/unit/parse-context.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { describeError } from "../../../util/error.ts";
import { isPublicAddress } from "../../../util/networks.ts";
import { privatePortOf } from "../../containers/decisions/published-ports.ts";
import { sitesOf } from "../decisions/sites.ts";
import { portFor, serviceOf } from "../options.ts";
import type { Exposure } from "../scripts/sites.ts";

const usesTls = (unit: Unit): boolean => sitesOf(unit).some(({ isSecure }) => isSecure);

/** A routed port that the unit itself does not restrict. */
function openPortOf(unit: Unit): number | undefined {
  const { routes, ports } = unit.flotilla;
  const port = routes.map((route) => portFor(route, ports)).find((one) => one !== privatePortOf(unit));
  return port && valuesOf(contextOf(unit), "Service", "IPAddressDeny").length === 0 ? port : undefined;
}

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

/** Warns only of what a submission newly exposes, because the cluster cannot see a remedy such as the provider's firewall. */
export async function warnOfExposure({ leader, units }: Submission): Promise<Preparation> {
  const warnings = new Map<string, string>();
  const preparation = { partsFor: () => [], warnings };
  const isRouted = (unit: Unit): boolean => !unit.isTemplate && sitesOf(unit).length > 0;
  const routed = units.filter(isRouted);
  if (routed.length === 0) return preparation;

  const stored = storedUnits(leader.view).filter(isRouted);
  const known = new Set(stored.filter(openPortOf).map(({ name }) => serviceOf(name)));
  const opened = new Map(routed.filter(openPortOf).map((unit) => [serviceOf(unit.name), unit]));
  for (const service of known) opened.delete(service);

  const firstSecure = stored.some(usesTls) ? undefined : routed.find(usesTls);
  if (opened.size === 0 && !firstSecure) return preparation;

  const machines = await readExposures(leader);
  const [outer] = machines.flatMap(({ publicAddresses }) => publicAddresses);
  for (const unit of outer === undefined ? [] : opened.values()) {
    const remedy = unit.compose
      ? "remove it from ports"
      : "restrict it to the cluster's machines with a firewall, or with IPAddressDeny= and IPAddressAllow=";

    warnings.set(
      unit.name,
      `port ${openPortOf(unit)} bypasses the proxy on public addresses such as ${outer}; ${remedy}`,
    );
  }

  const isPrivate = machines.length < 2 || machines.some(({ isNetworkPrivate }) => isNetworkPrivate);
  const crossed = machines.find(({ address, publicAddresses }) => publicAddresses.includes(address));
  if (firstSecure && crossed && !isPrivate) {
    const message = `the proxies pass HTTPS requests on in plain text, between public addresses such as ${crossed.address}; give the machines addresses in a private network or a VPN (docs/guides/security.md)`;
    warnings.set(firstSecure.name, [message, warnings.get(firstSecure.name) ?? []].flat().join("; also, "));
  }

  return preparation;
}
