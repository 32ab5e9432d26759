import { type ClusterFile, type ListedMachine, operatorAddress } from "../cluster-file.ts";
import type { MachineProblem } from "../verdict.ts";
import { canBan, commandsToAllow, type Firewall, isRateLimited, type Traffic } from "./firewall.ts";

/** A connection that the cluster needs. */
export interface Path {
  /** Undefined: the operator. */
  readonly from: ListedMachine | undefined;
  readonly to: ListedMachine;
  readonly service: "SSH" | "Raft" | "API" | "DNS";
  readonly protocol: Traffic["protocol"];
  readonly host: string;
  readonly port: number;
}

/** A path that does not work, with the addresses that the firewall sees. */
export interface Blocked extends Path, Traffic {
  readonly error: string;
}

/** All connections to these machines, except the operator's SSH login. docs/reference/ports.md lists the same. */
export function requiredPaths({ memberPort, dns }: ClusterFile, machines: readonly ListedMachine[]): Path[] {
  const members = machines.filter(({ isMember }) => isMember);
  return machines.flatMap((to): Path[] => {
    const paths = (
      sources: readonly ListedMachine[],
      service: Path["service"],
      port: number,
      protocol: Path["protocol"] = "tcp",
    ): Path[] => sources.map((from) => ({ from, to, service, protocol, host: to.address, port }));
    const ssh = paths(members, "SSH", to.port);
    if (!to.isMember) return ssh;
    const peers = members.filter((member) => member !== to);
    return [
      ...ssh,
      ...paths(peers, "Raft", memberPort),
      ...paths(peers, "API", memberPort + 1),
      {
        from: undefined,
        to,
        service: "API",
        protocol: "tcp",
        host: operatorAddress(to),
        port: memberPort + 1,
      },
      ...(dns ? [...paths(machines, "DNS", dns.port), ...paths(machines, "DNS", dns.port, "udp")] : []),
    ];
  });
}

const trafficOf = ({ from, protocol, host, port }: Path): Traffic => ({
  protocol,
  source: from?.address ?? "",
  destination: host,
  port,
});

/** A machine's connections to itself pass over loopback, which ufw does not limit. */
const isLimited = (path: Path, firewall: Firewall): boolean =>
  path.service === "SSH" && path.from !== path.to && isRateLimited(firewall, trafficOf(path));

const isWatched = (path: Path, firewall: Firewall): boolean =>
  path.service === "SSH" && canBan(firewall, trafficOf(path).source);

/** Whether trying the path would count towards locking a member out. */
export const isRisky = (path: Path, firewall: Firewall): boolean =>
  isLimited(path, firewall) || (firewall.fail2ban === "strict" && isWatched(path, firewall));

const sourcesOf = (paths: readonly Path[]): string =>
  [...new Set(paths.map(({ from }) => from?.name ?? "the operator"))].join(", ");

/** Advises exempting the members from the rate limits of one machine. `paths` lead to that machine. */
export function judgeLimits(paths: readonly Path[], firewall: Firewall): MachineProblem[] {
  const limited = paths.filter((path) => isLimited(path, firewall));
  const watched = paths.filter((path) => isWatched(path, firewall));
  const untested = ", so these connections were not tested";
  const ignored = [...firewall.fail2banIgnores, ...watched.map((path) => trafficOf(path).source)];
  const ofUfw: MachineProblem = {
    message: `ufw limits the rate of SSH connections from ${sourcesOf(limited)}${untested}`,
    hint: "the limit can delay a failover and the return of this machine; to exempt the members, run as root on it:",
    commands: commandsToAllow(firewall, limited.map(trafficOf)),
  };
  const ofFail2ban: MachineProblem = {
    message: `fail2ban can ban SSH connections from ${sourcesOf(watched)}${firewall.fail2ban === "strict" ? untested : ""}`,
    hint: `to exempt the members, set \`ignoreip = ${ignored.join(" ")}\` under [sshd] in /etc/fail2ban/jail.local, and run \`fail2ban-client reload\``,
  };
  return [...(limited.length > 0 ? [ofUfw] : []), ...(watched.length > 0 ? [ofFail2ban] : [])];
}

/** No rule on the destination helps if the source cannot even send. */
const isUnsent = ({ error }: Blocked): boolean => /name|network is unreachable|not permitted/i.test(error);

/** Each group of paths with the same key, and its first path. */
const groupBy = (paths: readonly Blocked[], keyOf: (path: Blocked) => string): [Blocked, Blocked[]][] =>
  paths.flatMap((path) => {
    const same = paths.filter((other) => keyOf(other) === keyOf(path));
    return same[0] === path ? [[path, same]] : [];
  });

/** Describes the connections to one machine that do not work, with the rules that admit them. */
export function judgeBlocked(blocked: readonly Blocked[], firewall: Firewall): MachineProblem {
  const portOf = ({ protocol, port }: Blocked): string => `${protocol.toUpperCase()} port ${port}`;
  const failures = groupBy(blocked, (path) => `${portOf(path)} ${path.error}`).map(
    ([first, same]) =>
      `${portOf(first)} (${first.service}) from ${sourcesOf(same)}: ${first.error.toLowerCase()}`,
  );
  const filtered = blocked.filter((path) => !isUnsent(path));
  const commands = commandsToAllow(firewall, filtered);
  const plain = groupBy(filtered, portOf).map(
    ([first, same]) => `${portOf(first)} from ${same.map(({ source }) => source).join(", ")}`,
  );
  const lasting = firewall.kind === "nftables" ? ", and add the same rules to nftables.conf" : "";
  const hints = [
    blocked.some(isUnsent) &&
      `check that ${sourcesOf(blocked.filter(isUnsent))} can resolve and route the machine's address in cluster.toml`,
    filtered.some(({ service, error }) => service === "SSH" && /refused/i.test(error)) &&
      "check that sshd listens on the machine's address (ListenAddress)",
    filtered.length > 0 &&
      (commands.length > 0
        ? `allow the connections in your provider's firewall, if there is one; run as root on this machine${lasting}:`
        : `in the firewall of the machine or of your provider, allow ${plain.join("; ")}`),
  ];
  return {
    message: `cannot connect to ${failures.join("; ")}`,
    hint: hints.filter(Boolean).join("; "),
    ...(commands.length > 0 && { commands }),
  };
}
