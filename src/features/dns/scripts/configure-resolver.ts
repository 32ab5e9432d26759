import type { LeaderContext } from "../../../core/leader/context.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { plainServer, type ResolverState, resolverUnit } from "./resolver.ts";

declare module "../../../core/leader/context.ts" {
  interface LeaderServices {
    /** The name servers for machines; left out: machines keep their own. */
    readonly names?: NameService | undefined;
  }
}

/** The cluster's DNS zone and its servers. */
export interface NameService {
  readonly zone: string;
  /** Addresses such as `192.0.2.1:53`, one for each member. */
  servers(): readonly string[];
}

type ResolverLink = Pick<
  MachineLink,
  "states" | "readFiles" | "writeFiles" | "removeFiles" | "restart" | "askResolver" | "keepToLinks"
>;

const dropIn = "/run/systemd/resolved.conf.d/flotilla.conf";

/** `~` sends only questions for names in the zone to these servers. */
export const resolverFile = ({ zone, servers }: NameService): string =>
  `# Written by flotillad: names of the cluster.\n[Resolve]\nDNS=${servers().join(" ")}\nDomains=~${zone}\n`;

const serversIn = (file = ""): string[] => /^DNS=(.*)$/m.exec(file)?.[1]?.split(" ").map(plainServer) ?? [];

/** How many servers in /etc/resolv.conf the C library asks. */
const LISTED_SERVERS_MAX = 3;

/**
 * Why members cannot be servers of this machine without harm to other names: systemd-resolved treats all its servers as equal.
 */
export function obstacle(
  state: ResolverState,
  wanted: readonly string[],
  present: string | undefined,
): string | undefined {
  const own = [...wanted, ...serversIn(present)];
  const others = state.servers.filter((server) => !own.includes(server));
  if (others.length > 0) return `the machine has global DNS servers (${others.join(", ")})`;
  if (!state.isServedByLinks) return "no network interface has a DNS server";
  if (state.isBypassed && wanted.length >= LISTED_SERVERS_MAX)
    return "/etc/resolv.conf lists the DNS servers directly, and programs use only the first three";
  return state.domains.includes("~.") ? "Domains=~. is set globally" : undefined;
}

/**
 * Makes the machine's systemd-resolved ask the members for the cluster's names, if it runs there. Returns whether that was a
 * change. Rejects with "resolver-taken" if that would harm other names, which members do not know.
 */
export async function pointResolver(
  link: ResolverLink,
  names: NameService,
  hasJustStarted = false,
): Promise<boolean> {
  const [unit] = await link.states([resolverUnit]);
  const wanted = names.servers().map(plainServer);
  if (unit?.active !== "active" || wanted.length === 0) return false;
  const present = (await link.readFiles([dropIn])).get(dropIn);
  const state = await link.askResolver();
  const why = obstacle(state, wanted, present);
  if (why !== undefined) {
    if (present !== undefined) {
      await link.removeFiles([dropIn]);
      await restart(link);
    }
    if (state.isKeptToLinks) await link.keepToLinks(false);
    throw new FlotillaError(
      "resolver-taken",
      `adding the members as DNS servers would break other lookups: ${why}`,
      {
        hint: `forward the zone ${names.zone} to the members in the machine's resolver, or configure DNS servers per interface`,
      },
    );
  }
  if (!state.isKeptToLinks) await link.keepToLinks(true);
  const text = resolverFile(names);
  const isAsking =
    wanted.every((server) => state.servers.includes(server)) && state.domains.includes(`~${names.zone}`);
  // The connection may have been lost between the file and the restart. A service that has just started has read the file.
  if (present === text && (isAsking || hasJustStarted)) return false;
  if (present !== text) await link.writeFiles([{ path: dropIn, text }]);
  await restart(link);
  return true;
}

async function restart(link: Pick<MachineLink, "restart">): Promise<void> {
  const result = await link.restart(resolverUnit);
  if (result !== "done")
    throw new FlotillaError("resolver-failed", `could not restart ${resolverUnit}: ${result}`);
}

/** Makes a machine ask the members for names. If that fails, the machine runs its units all the same. */
export function tellNames(
  { names, log }: Pick<LeaderContext, "names" | "log">,
  machine: string,
  link: MachineLink,
  hasJustStarted = false,
): void {
  if (!names) return;
  pointResolver(link, names, hasJustStarted).then(
    (isNew) =>
      isNew && log("info", `resolver configured to query the members for zone ${names.zone}`, { machine }),
    (error) => log("warning", `could not configure the resolver: ${describeError(error)}`, { machine }),
  );
}
