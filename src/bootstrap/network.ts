// A firewall between the machines would otherwise show only later, as a cluster that cannot elect a leader or fail
// over. Bootstrap therefore tests each connection that the cluster needs, from the machine where it begins, and prints
// the rules that would admit a blocked one. Start at `connections`.

import { connect } from "node:net";
import type { Duplex } from "node:stream";
import { runScript } from "../core/machine/script.ts";
import { openCommand, tailOf } from "../core/machine/ssh/channel.ts";
import { runCommand } from "../core/machine/ssh/exec.ts";
import { withDeadline } from "../core/machine/ssh/lifetime.ts";
import { asRoot } from "../core/machine/ssh/shell.ts";
import type { Connection } from "../core/machine/ssh/ssh.ts";
import { formatAddress } from "../core/raft/address.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import { shellScript } from "../util/shell-script.ts";
import { type ClusterFile, type ListedMachine, operatorAddress } from "./cluster-file.ts";
import {
  canBan,
  commandsToAllow,
  type Firewall,
  howToRun,
  isRateLimited,
  parseFirewall,
  portsOf,
  type Traffic,
} from "./firewall.ts";
import { orWithoutMesh } from "./mesh-advice.ts";
import { runShell } from "./operations.ts";
import { forEachMachine, type Run } from "./run.ts";
import type { Pass, Step } from "./step.ts";
import type { TargetMachine } from "./survey.ts";
import type { MachineProblem } from "./verdict.ts";

export const connections: Step = {
  async check(pass, targets) {
    if (pass.isFirst) await checkConnections(pass, targets);
  },
};

/** A connection that the cluster needs. */
export interface Path {
  /** Undefined: the operator. */
  readonly from: ListedMachine | undefined;
  readonly to: ListedMachine;
  readonly service: "SSH" | "Raft" | "API" | "DNS" | "DataStandby=sync" | "WireGuard";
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
  const portOf = (path: Blocked): string => `${path.protocol.toUpperCase()} port ${portsOf(path)}`;
  const failures = groupBy(blocked, (path) => `${portOf(path)} ${path.error.toLowerCase()}`).map(
    ([first, same]) =>
      `${portOf(first)} (${first.service}) from ${sourcesOf(same)}: ${first.error.toLowerCase()}`,
  );

  const filtered = blocked.filter((path) => !isUnsent(path));
  const commands = commandsToAllow(firewall, filtered);

  const plain = groupBy(filtered, portOf).map(
    ([first, same]) => `${portOf(first)} from ${same.map(({ source }) => source).join(", ")}`,
  );

  const hints = [
    blocked.some(isUnsent) &&
      `check that ${sourcesOf(blocked.filter(isUnsent))} can resolve and route the machine's address in cluster.toml`,
    filtered.some(({ service, error }) => service === "SSH" && /refused/i.test(error)) &&
      "check that sshd listens on the machine's address (ListenAddress)",
    filtered.length > 0 &&
      (commands.length > 0
        ? `allow the connections in your provider's firewall, if there is one; ${howToRun(firewall)}`
        : `in the firewall of the machine or of your provider, allow ${plain.join("; ")}`),
  ];

  return {
    message: `cannot connect to ${failures.join("; ")}`,
    hint: hints.filter(Boolean).join("; "),
    ...(commands.length > 0 && { commands }),
  };
}

/** Long enough for TCP to repeat a lost packet twice. */
const CONNECT_LIMIT_S = 5;
const LISTEN_LIMIT_MS = 30_000;

/** The result of trying a path. `error` is undefined if it works. The addresses are those that a firewall sees, if known. */
export interface Attempt {
  readonly error: string | undefined;
  readonly source?: string | undefined;
  readonly destination?: string | undefined;
  /** Only SSH is measured. */
  readonly roundTripMs?: number | undefined;
  /** The size of full packets, if they do not arrive. */
  readonly lostBytes?: number | undefined;
}

export const readFirewall = async (connection: Connection): Promise<Firewall> =>
  parseFirewall(await runShell(connection, shellScript("bootstrap/scripts/firewall.sh")));

export interface Listeners {
  /** For each address: `listening`, or the error. */
  readonly states: readonly string[];
  /** Resolves when the ports are free again, with the output, which includes the datagrams that have arrived. */
  close(): Promise<string>;
}

/** Listens on the machine at each `[HOST:]PORT` or `udp:[HOST:]PORT`. The listeners also end with the connection. */
export async function listenOn(connection: Connection, addresses: readonly string[]): Promise<Listeners> {
  const { user, clock, life, at } = connection;
  const script = shellScript("bootstrap/scripts/listen.sh");
  const channel = await openCommand(connection, asRoot(user, ["bash", "-c", script, "bash", ...addresses]));
  const stderr = tailOf(channel.stderr);
  let output = "";
  const closed = new Promise<string>((resolve) => channel.once("close", () => resolve(output)));

  const ready = new Promise<string[]>((resolve, reject) => {
    channel.on("data", (chunk: Buffer) => {
      output += chunk;
      if (output.endsWith("ready\n")) resolve(output.split("\n").slice(0, addresses.length));
    });
    void closed.then(() => reject(new FlotillaError("step-failed", `cannot listen: ${stderr()}`, { at })));
  });

  const inTime = <T>(work: Promise<T>): Promise<T> =>
    withDeadline(life.during(work), { clock, limitMs: LISTEN_LIMIT_MS, what: "the test of the ports", at });

  return {
    states: await inTime(ready),
    close: () => {
      channel.end();
      return inTime(closed);
    },
  };
}

/** Tries the paths that begin on the machine. */
export async function connectFrom(
  connection: Connection,
  paths: readonly Path[],
): Promise<[Path, Attempt][]> {
  const keyOf = ({ service, protocol, host, port }: Path): string =>
    `${service === "SSH" ? "ssh" : protocol}/${host}/${port}`;

  const { stdout, stderr } = await runScript(connection, {
    shell: "bash",
    text: shellScript("bootstrap/scripts/connect.sh", { LIMIT_S: CONNECT_LIMIT_S }),
    args: paths.map(keyOf),
    asUser: true,
  });

  const lines = stdout.split("\n").map((line) => line.split(" "));
  const lineOf = (path: Path): string[] => lines.find(([key]) => key === keyOf(path)) ?? [];
  const isRefused = (path: Path): boolean => /refused/i.test(lineOf(path).slice(2).join(" "));

  return paths.map((path) => {
    const [, source, ...words] = lineOf(path);
    if (source === undefined) {
      throw new FlotillaError("step-failed", `no result for ${keyOf(path)}: ${stderr}`, {
        at: connection.at,
      });
    }

    // Nothing listens on UDP yet, so a query that arrives is refused. A firewall that rejects it also rejects TCP.
    const hasArrived = path.protocol === "udp" && isRefused(path) && !isRefused({ ...path, protocol: "tcp" });
    const isOpen = words[0] === "open";
    const [roundTripMs, lostBytes] = isOpen ? words.slice(1).map(Number) : [];
    const error = isOpen || hasArrived ? undefined : words.join(" ");

    return [path, { error, source: source === "-" ? undefined : source, roundTripMs, lostBytes }];
  });
}

/** Connections open across such a network, and hang at their first large message. */
export function warnOfLostPackets({ report }: Run, attempts: readonly [Path, Attempt][]): void {
  const lost = attempts.flatMap(([path, { lostBytes }]) => (lostBytes ? { ...path, lostBytes } : []));
  for (const { to, lostBytes } of lost) {
    report.warn(to.name, {
      message: `packets of ${lostBytes} bytes from ${sourcesOf(lost.filter((path) => path.to === to))} do not arrive, although small ones do`,
      hint: "the cluster cannot work over this link; lower the MTU of the machines' interfaces to that of the network, or allow ICMP between them",
    });
  }
}

/** Tries a path from the operator's host or the jump host. `login` leads the same way, so it shows the addresses. */
async function connectFromOperator(
  { jump, clock }: Pick<Run, "jump" | "clock">,
  { host, port }: Path,
  login: Connection,
): Promise<Attempt> {
  const stream: Duplex = jump ? await jump.dial({ kind: "http", host, port }) : connect({ host, port });
  const error = await new Promise<string | undefined>((resolve) => {
    stream.once(
      "close",
      clock.after(CONNECT_LIMIT_S * 1000, () => resolve("timed out")),
    );

    stream.on("error", (cause: NodeJS.ErrnoException) =>
      resolve(cause.code === "ECONNREFUSED" ? "connection refused" : describeError(cause)),
    );

    // A tunnel does not report the connection, but its end: every listener closes a connection that has sent nothing.
    stream
      .once(jump ? "end" : "connect", () => resolve(undefined))
      .resume()
      .end();
  }).finally(() => stream.destroy());
  if (error === undefined) return { error };

  const { stdout } = await runCommand(login, ["printenv", "SSH_CONNECTION"]);
  const [source, , destination] = stdout.trim().split(" ");
  return { error, source: source || undefined, destination };
}

/** A machine as the destination of connections. */
interface Destination extends TargetMachine {
  readonly firewall: Firewall;
  /** By port: `listening`, or the reason why the test could not listen there. */
  readonly ports: ReadonlyMap<number, string>;
}

export const IN_USE = "Address already in use";
const NO_ADDRESS = "Cannot assign requested address";

/**
 * Tests the connections that the cluster needs, and reports the missing firewall rules. Rejects with "connections-missing" if a new
 * member is affected. Otherwise these are warnings, because bootstrap must be able to repair a running cluster.
 */
async function checkConnections(run: Pass, targets: readonly TargetMachine[]): Promise<void> {
  run.progress("testing the connections between the machines");
  const machines = targets.map(({ machine }) => machine);

  const paths = requiredPaths(run.file, machines).filter(
    ({ from, to }) => from === undefined || !(run.unconnected.has(from) || run.unconnected.has(to)),
  );

  const opened: { machine: ListedMachine; listeners: Listeners }[] = [];
  let destinations: Destination[];
  let blocked: Blocked[];

  try {
    destinations = await forEachMachine(run, targets, async (target) => {
      const { machine, connection, facts } = target;
      const firewall =
        (await orWarn(run, target, "cannot read the firewall's rules", readFirewall(connection))) ??
        parseFirewall("");

      const wanted =
        machine.isMember && facts.bash ? listenAddresses(run, machine) : new Map<number, string>();

      const listeners = wanted.size > 0 ? await listenOn(connection, [...wanted.values()]) : undefined;
      if (listeners) opened.push({ machine, listeners });

      return {
        ...target,
        firewall,
        ports: new Map([...wanted.keys()].map((port, index) => [port, listeners?.states[index] ?? ""])),
      };
    });

    blocked = await findBlocked(run, destinations, paths);
  } finally {
    await Promise.all(
      opened.map(({ machine, listeners }) =>
        orWarn(run, { machine }, "cannot end the test of its ports", listeners.close()),
      ),
    );
  }

  const isNew = (machine: ListedMachine | undefined): boolean =>
    targets.some((target) => target.machine === machine && machine.isMember && target.survey.logBytes === 0);

  let isRefused = false;
  for (const destination of destinations) {
    const { machine, firewall } = destination;

    const report = (problem: MachineProblem, isFatal: boolean): void => {
      run.report[isFatal ? "fail" : "warn"](machine.name, problem);
      isRefused ||= isFatal;
    };

    const isIncoming = ({ to }: Path): boolean => to === machine;
    for (const advice of judgeLimits(paths.filter(isIncoming), firewall)) report(advice, false);

    const unusable = judgePorts(run, destination);
    const own = blocked.filter(isIncoming);

    // Silence on UDP proves little, because a network may drop the ICMP message that refuses the query.
    const isFatal = own.some(({ from, to, protocol }) => protocol === "tcp" && (isNew(from) || isNew(to)));
    if (unusable) report(unusable, isNew(machine));
    else if (own.length > 0) report(judgeBlocked(own, firewall), isFatal);
  }

  if (isRefused) {
    throw new FlotillaError(
      "connections-missing",
      `the machines were not changed${run.file.mesh === undefined ? "" : " beyond the mesh"}, because connections that the cluster needs do not work`,
      {
        hint: orWithoutMesh(
          run,
          "correct the errors above, and run bootstrap again; docs/reference/ports.md lists all ports",
        ),
      },
    );
  }
}

/** A test that cannot run is no reason to refuse a machine. */
export const orWarn = <T>(
  run: Run,
  { machine }: Pick<TargetMachine, "machine">,
  what: string,
  work: Promise<T>,
): Promise<T | undefined> =>
  work.catch((error) => {
    run.report.warn(machine.name, { message: `${what}: ${describeError(error)}` });
    return undefined;
  });

/** Where flotillad will listen, by port. */
function listenAddresses(
  { file: { memberPort, dns } }: Run,
  { address: host, publicAddress }: ListedMachine,
): Map<number, string> {
  const ports = [memberPort, memberPort + 1, ...(dns ? [dns.port] : [])];
  return new Map(
    ports.map((port) => [
      port,
      publicAddress && port === memberPort + 1 ? `${port}` : formatAddress({ host, port }),
    ]),
  );
}

async function findBlocked(
  run: Run,
  destinations: readonly Destination[],
  paths: readonly Path[],
): Promise<Blocked[]> {
  const byMachine = new Map(destinations.map((destination) => [destination.machine, destination]));

  const isTestable = (path: Path): boolean => {
    const to = byMachine.get(path.to);
    if (!to) return false;
    if (path.service === "SSH") return !isRisky(path, to.firewall);

    const state = to.ports.get(path.port) ?? "bash is missing";
    if (state === "listening" || state === IN_USE) return true;

    if (state !== NO_ADDRESS) {
      run.report.warn(path.to.name, {
        message: `connections to port ${path.port} were not tested: ${state}`,
      });
    }

    return false;
  };

  const testable = paths.filter(isTestable);
  const attempts = await forEachMachine(run, destinations, async (target): Promise<[Path, Attempt][]> => {
    const outgoing = testable.filter(({ from }) => from === target.machine);
    const api = testable.find(({ from, to }) => from === undefined && to === target.machine);
    const [own, operator] = await Promise.all([
      outgoing.length > 0
        ? orWarn(run, target, "its connections were not tested", connectFrom(target.connection, outgoing))
        : [],
      api && connectFromOperator(run, api, target.connection),
    ]);

    return api && operator ? [...(own ?? []), [api, operator]] : (own ?? []);
  });

  warnOfLostPackets(run, attempts.flat());
  return attempts
    .flat()
    .flatMap(([path, { error, source, destination = path.host }]) =>
      error === undefined
        ? []
        : [{ ...path, error, destination, source: source ?? path.from?.address ?? "OPERATOR-ADDRESS" }],
    );
}

/** Finds what would keep flotillad from listening. */
function judgePorts(
  { file: { memberPort }, unconnected }: Pass,
  { machine, survey, ports }: Destination,
): MachineProblem | undefined {
  if (ports.get(memberPort) === NO_ADDRESS && !unconnected.has(machine)) {
    return {
      message: `the member cannot listen on ${machine.address}, because none of its interfaces has that address`,
      hint: `in cluster.toml, set address to one that \`hostname -I\` lists on the machine, and add public_address = "${machine.publicAddress ?? machine.address}"`,
    };
  }

  const taken = [memberPort, memberPort + 1].find((port) => ports.get(port) === IN_USE);
  if (taken === undefined || survey.isActive || survey.logBytes > 0) return undefined;

  return {
    message: `another program listens on port ${taken}`,
    hint: "stop that program (`ss -ltnp` names it), or set member_port in cluster.toml",
  };
}
