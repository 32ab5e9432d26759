// Bootstrap does not open ports itself, but it tells the operator exactly how. This file reads what scripts/firewall.sh found
// on a machine, and writes the commands of that firewall which would admit given connections. network.ts finds the
// blocked ones.

import { BlockList, isIP, isIPv6 } from "node:net";

/** What firewall.sh found on a machine. */
export type Firewall = Readonly<ReturnType<typeof parseFirewall>>;

/** Incoming connections, as a firewall sees them. */
export interface Traffic {
  readonly protocol: "tcp" | "udp";
  readonly source: string;
  /** The machine's own address, or its host name. */
  readonly destination: string;
  readonly port: number;
  /** The start of a range that ends with `port`. */
  readonly firstPort?: number;
}

export const portsOf = ({ firstPort, port }: Traffic): string =>
  firstPort ? `${firstPort}-${port}` : `${port}`;

export function parseFirewall(output: string) {
  const lines = output.split("\n").map((line) => line.trim().split(/ +/));

  const all = (wanted: string): string[][] =>
    lines.flatMap(([key, ...words]) => (key === wanted ? [words] : []));

  const mapOf = (key: string) => new Map(all(key).map(([name = "", value = ""]) => [name, value]));
  return {
    /** `ufw`, `firewalld`, `nftables` or `iptables`; undefined: none that is known. */
    kind: all("firewall")[0]?.[0],
    /** By address. */
    interfaces: mapOf("interface"),
    /** The zones of firewalld, by interface. */
    zones: mapOf("zone"),
    /** Each is `FAMILY TABLE CHAIN`. */
    nftChains: all("nft-chain").map((words) => words.join(" ")),
    ufwRules: all("ufw-rule"),
    /** A rule names the interfaces of synchronous volumes. */
    hasTunnelRule: all("tunnel-rule").length > 0,
    /** A rule names the interface of the mesh. */
    hasMeshRule: all("mesh-rule").length > 0,
    /** `normal` or `strict`; undefined: it does not watch sshd. */
    fail2ban: all("fail2ban")[0]?.[0],
    fail2banIgnores: all("fail2ban-ignores").flat(),
  };
}

/** Whether `network`, an address or a prefix in CIDR notation, contains the address. */
export function contains(network: string, address: string): boolean {
  const [base = "", length] = network.split("/");
  if (isIP(base) === 0 || isIP(base) !== isIP(address)) return false;

  const [family, bits] = isIPv6(base) ? (["ipv6", 128] as const) : (["ipv4", 32] as const);
  const prefix = Number(length ?? bits);
  if (!Number.isInteger(prefix) || prefix < 0 || prefix > bits) return false;

  const list = new BlockList();
  list.addSubnet(base, prefix, family);
  return list.check(address, family);
}

export const canBan = ({ fail2ban, fail2banIgnores }: Firewall, source: string): boolean =>
  fail2ban !== undefined && !fail2banIgnores.some((network) => contains(network, source));

/** Whether the first rule of ufw that matches is a `limit`. */
export function isRateLimited({ ufwRules, interfaces }: Firewall, traffic: Traffic): boolean {
  const { protocol, source, destination, port } = traffic;

  const matches = ([
    action = "",
    ruleProtocol,
    ports = "",
    to = "",
    ,
    from = "",
    ...rest
  ]: readonly string[]): boolean => {
    const direction = rest.findLast((word) => /^(in|out)(_|$)/.test(word));
    const hasPort = ports.split(",").some((range) => {
      const [first = 0, last = first] = range.split(":").map(Number);
      return range === "any" || (first <= port && port <= last);
    });

    // A host name may stand for any address of the machine.
    const isInbound =
      isIP(destination) === 0
        ? direction?.startsWith("in")
        : contains(to, destination) &&
          (direction === "in" || direction === `in_${interfaces.get(destination)}`);

    const isProtocol = ruleProtocol === protocol || ruleProtocol === "any";
    return (
      !action.startsWith("route:") && isProtocol && hasPort && contains(from, source) && isInbound === true
    );
  };

  return ufwRules.find(matches)?.[0]?.startsWith("limit") ?? false;
}

/** The commands that admit the traffic; none if the firewall is not known. */
export function commandsToAllow(firewall: Firewall, traffic: readonly Traffic[]): string[] {
  const commands = traffic.flatMap((one) => {
    const isSame = ({ source, protocol, destination }: Traffic) =>
      source === one.source && protocol === one.protocol && destination === one.destination;

    return rulesFor(firewall, one, [...new Set(traffic.filter(isSame).map(portsOf))]);
  });

  return [...new Set(commands)];
}

/** The commands that admit all traffic on an interface. A final `+` in its name stands for any ending. */
export function commandsToTrust({ kind, nftChains }: Firewall, name: string): string[] {
  if (kind === "ufw") return [`ufw prepend allow in on ${name}`];
  if (kind === "iptables") return [`iptables -I INPUT -i ${name} -j ACCEPT`];

  const rule = `firewall-cmd --zone=trusted --add-interface=${name}`;
  if (kind === "firewalld") return [rule, `${rule} --permanent`];
  return nftChains.map((chain) => `nft 'insert rule ${chain} iifname "${name.replace("+", "*")}" accept'`);
}

/** Introduces the commands. Those of ufw and firewalld also hold after a reboot. */
export function howToRun({ kind }: Firewall): string {
  const saved = kind === "nftables" ? "nftables.conf" : kind === "iptables" && "those that it loads at boot";
  return `run as root on this machine${saved ? `, and add the same rules to ${saved}` : ""}:`;
}

function rulesFor(
  { kind, interfaces, zones, nftChains }: Firewall,
  { protocol, source, destination }: Traffic,
  ports: readonly string[],
): string[] {
  const isV6 = isIPv6(source);
  switch (kind) {
    case "ufw":
      // Before the other rules, because the first one that matches decides.
      return [
        `ufw prepend allow proto ${protocol} from ${source} to any port ${ports.join(",").replaceAll("-", ":")}`,
      ];
    case "firewalld": {
      const zone = zones.get(interfaces.get(destination) ?? "");
      const rules = ports.map(
        (port) =>
          `firewall-cmd${zone ? ` --zone=${zone}` : ""} --add-rich-rule='rule family="ipv${isV6 ? 6 : 4}" source address="${source}" port port="${port}" protocol="${protocol}" accept'`,
      );

      // A reload would drop the rules of running containers, and any that are not permanent.
      return rules.flatMap((rule) => [rule, `${rule} --permanent`]);
    }
    case "nftables":
      return nftChains
        .filter((chain) => chain.startsWith("inet ") || chain.startsWith(isV6 ? "ip6 " : "ip "))
        .map(
          (chain) =>
            `nft 'insert rule ${chain} ${isV6 ? "ip6" : "ip"} saddr ${source} ${protocol} dport { ${ports.join(", ")} } accept'`,
        );
    case "iptables":
      return ports.map(
        (port) =>
          `ip${isV6 ? 6 : ""}tables -I INPUT -s ${source} -p ${protocol} --dport ${port.replace("-", ":")} -j ACCEPT`,
      );
    default:
      return [];
  }
}
