import { formatAddress } from "../../core/raft/address.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import type { ListedMachine } from "../cluster-file.ts";
import { forEachMachine, type Run } from "../run.ts";
import type { Site } from "../site.ts";
import type { MachineProblem } from "../verdict.ts";
import { type Firewall, parseFirewall } from "./firewall.ts";
import { type Blocked, isRisky, judgeBlocked, judgeLimits, type Path, requiredPaths } from "./paths.ts";
import {
  type Attempt,
  connectFrom,
  connectFromOperator,
  type Listeners,
  listenOn,
  readFirewall,
} from "./probes.ts";

/** A machine as the destination of connections. */
interface Destination extends Site {
  readonly firewall: Firewall;
  /** By port: `listening`, or the reason why the test could not listen there. */
  readonly ports: ReadonlyMap<number, string>;
}

const IN_USE = "Address already in use";
const NO_ADDRESS = "Cannot assign requested address";

/**
 * Tests the connections that the cluster needs, and reports the missing firewall rules. Rejects with "connections-missing" if a new
 * member is affected. Otherwise these are warnings, because bootstrap must be able to repair a running cluster.
 */
export async function checkConnections(run: Run, sites: readonly Site[]): Promise<void> {
  run.progress("testing the connections between the machines");
  const machines = sites.map(({ machine }) => machine);
  const paths = requiredPaths(run.file, machines);
  const opened: { machine: ListedMachine; listeners: Listeners }[] = [];
  let destinations: Destination[];
  let blocked: Blocked[];
  try {
    destinations = await forEachMachine(run, sites, async (site) => {
      const { machine, connection, facts } = site;
      const firewall =
        (await orWarn(run, site, "cannot read the firewall's rules", readFirewall(connection))) ??
        parseFirewall("");
      const wanted =
        machine.isMember && facts.bash ? listenAddresses(run, machine) : new Map<number, string>();
      const listeners = wanted.size > 0 ? await listenOn(connection, [...wanted.values()]) : undefined;
      if (listeners) opened.push({ machine, listeners });
      return {
        ...site,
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
    sites.some((site) => site.machine === machine && machine.isMember && site.survey.logBytes === 0);
  let isRefused = false;
  for (const destination of destinations) {
    const { machine, firewall } = destination;
    const report = (complaint: MachineProblem, isFatal: boolean): void => {
      run.report[isFatal ? "fail" : "warn"](machine.name, complaint);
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
  if (isRefused)
    throw new FlotillaError(
      "connections-missing",
      "the machines were not changed, because connections that the cluster needs do not work",
      {
        hint: "correct the errors above, and run bootstrap again; docs/reference/ports.md lists all ports",
      },
    );
}

/** A test that cannot run is no reason to refuse a machine. */
const orWarn = <T>(
  run: Run,
  { machine }: Pick<Site, "machine">,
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
    if (state !== NO_ADDRESS)
      run.report.warn(path.to.name, {
        message: `connections to port ${path.port} were not tested: ${state}`,
      });
    return false;
  };
  const testable = paths.filter(isTestable);
  const attempts = await forEachMachine(run, destinations, async (site): Promise<[Path, Attempt][]> => {
    const outgoing = testable.filter(({ from }) => from === site.machine);
    const api = testable.find(({ from, to }) => from === undefined && to === site.machine);
    const [own, operator] = await Promise.all([
      outgoing.length > 0
        ? orWarn(run, site, "its connections were not tested", connectFrom(site.connection, outgoing))
        : [],
      api && connectFromOperator(run, api, site.connection),
    ]);
    return api && operator ? [...(own ?? []), [api, operator]] : (own ?? []);
  });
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
  { file: { memberPort } }: Run,
  { machine, survey, ports }: Destination,
): MachineProblem | undefined {
  if (ports.get(memberPort) === NO_ADDRESS)
    return {
      message: `the member cannot listen on ${machine.address}, because none of its interfaces has that address`,
      hint: `in cluster.toml, set address to one that \`hostname -I\` lists on the machine, and add public_address = "${machine.publicAddress ?? machine.address}"`,
    };
  const taken = [memberPort, memberPort + 1].find((port) => ports.get(port) === IN_USE);
  if (taken === undefined || survey.isActive || survey.logBytes > 0) return undefined;
  return {
    message: `another program listens on port ${taken}`,
    hint: "stop that program (`ss -ltnp` names it), or set member_port in cluster.toml",
  };
}
