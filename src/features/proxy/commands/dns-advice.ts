// Tells the operator which DNS records to change when machines join or leave a cluster whose proxy runs on every machine.

import { isIP, isIPv6 } from "node:net";
import type { Client } from "../../../api/client/client.ts";
import { parseKnown } from "../../../api/client/known-unit.ts";
import type { MachineView } from "../../../api/contract/machine.ts";
import { loadRoles } from "../../../core/feature.ts";
import { unmatchedMetadata } from "../../../core/schedule/fleet-rules.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { describeError } from "../../../util/error.ts";
import { isPublicAddress } from "../../../util/networks.ts";
import { sitesServedBy, updaterOf } from "../decisions/sites.ts";

export interface MachineChange {
  readonly action: "add" | "delete";
  readonly machine: Pick<MachineView, "address" | "metadata" | "isWitness"> & {
    readonly name?: string | null | undefined;
  };
  /** `public_address` of the cluster file, which may be a host name. */
  readonly publicAddress: string | undefined;
}

/** The launched units, if there is a proxy among them that runs on every machine. */
async function askForUnits(client: Client): Promise<Unit[]> {
  const { units } = await client.units();
  if (!units.some(({ proxy, isGlobal }) => proxy && isGlobal)) {
    return [];
  }

  await loadRoles("options");
  const withText = await client.units({ text: true });
  return withText.units.filter(({ desired }) => desired === "launched").map(parseKnown);
}

/** The records in the words of a zone file, as far as the address is known. */
function describeRecords(hosts: readonly string[], { machine, publicAddress }: MachineChange): string {
  const address = publicAddress ?? machine.address;
  if (isIP(address) === 0) {
    return `the records of ${hosts.join(", ")} with the addresses of ${address}`;
  }

  const records = hosts.map((host) => `${host} ${isIPv6(address) ? "AAAA" : "A"} ${address}`).join(", ");
  const others = isPublicAddress(address) ? "and likewise any other" : "or, outside a LAN, its";
  return `${records} (${others} public address)`;
}

/** Whether the parameter `addresses` is set, and omits the machine. */
const lacksPair = ({ text }: Unit, address: string): boolean =>
  /ADDRESSES=[^\s"]/.test(text) && !text.includes(`=${address}=`) && !text.includes(` ${address}=`);

function adviseOn(units: readonly Unit[], proxy: Unit, change: MachineChange): string[] {
  const { action, machine, publicAddress } = change;
  if (machine.isWitness || unmatchedMetadata(proxy.fleet.metadata, machine.metadata)) {
    return [];
  }

  const name = machine.name ?? machine.address;
  const hosts = [...new Set(sitesServedBy(proxy, units).map(({ host }) => host))].filter(
    (host) => !isIP(host),
  );

  const manual = hosts.filter((host) => !updaterOf(units, proxy, host)).sort();
  const advice =
    manual.length > 0 ? [`${action} the DNS records of ${name}: ${describeRecords(manual, change)}`] : [];

  for (const updater of new Set(hosts.flatMap((host) => updaterOf(units, proxy, host) ?? []))) {
    if (action === "add" && lacksPair(updater, machine.address)) {
      const pair = `${machine.address}=${publicAddress && isIP(publicAddress) ? publicAddress : "PUBLIC_ADDRESS"}`;
      advice.push(`${updater.name} does not publish ${name} until its parameter addresses has "${pair}"`);
    }
  }

  return advice;
}

/** Never rejects, because the machines have changed already. */
export async function adviseOnRecords(client: Client, changes: readonly MachineChange[]): Promise<string[]> {
  try {
    const units = changes.length === 0 ? [] : await askForUnits(client);
    const proxies = units.filter(({ fleet, flotilla }) => fleet.isGlobal && flotilla.proxy);
    return [
      ...new Set(changes.flatMap((change) => proxies.flatMap((proxy) => adviseOn(units, proxy, change)))),
    ];
  } catch (error) {
    return [`cannot tell whether DNS records must change: ${describeError(error)}`];
  }
}
