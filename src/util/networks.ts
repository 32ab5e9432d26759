import { BlockList, isIP, isIPv6 } from "node:net";

export const privateNetworks = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"];
const localNetworks = ["127.0.0.0/8", "169.254.0.0/16", "::1/128", "fe80::/10"];

export const familyOf = (address: string): "ipv4" | "ipv6" => (isIPv6(address) ? "ipv6" : "ipv4");

const unrouted = new BlockList();
for (const network of [...privateNetworks, ...localNetworks]) {
  const [base = "", length] = network.split("/");
  unrouted.addSubnet(base, Number(length), familyOf(base));
}

/** False for a host name. */
export const isPublicAddress = (address: string): boolean =>
  isIP(address) !== 0 && !unrouted.check(address, familyOf(address));
