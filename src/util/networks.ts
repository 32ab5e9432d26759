import { BlockList, isIP, isIPv6 } from "node:net";

export const privateNetworks = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"];
const localNetworks = ["127.0.0.0/8", "169.254.0.0/16", "::1/128", "fe80::/10"];

export const familyOf = (address: string): "ipv4" | "ipv6" => (isIPv6(address) ? "ipv6" : "ipv4");

export function listOf(networks: readonly string[]): BlockList {
  const list = new BlockList();
  for (const network of networks) {
    const [base = "", length] = network.split("/");
    list.addSubnet(base, Number(length), familyOf(base));
  }

  return list;
}

const local = listOf(localNetworks);
const unrouted = listOf([...privateNetworks, ...localNetworks]);

/** Whether the address is valid only on one machine or link. False for a host name. */
export const isLocalAddress = (address: string): boolean =>
  isIP(address) !== 0 && local.check(address, familyOf(address));

/** False for a host name. */
export const isPublicAddress = (address: string): boolean =>
  isIP(address) !== 0 && !unrouted.check(address, familyOf(address));
