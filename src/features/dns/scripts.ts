// Services can look up the cluster's names only if their machine's resolver asks the members. This file configures
// systemd-resolved for that, without breaking the lookup of any other name. `chooseRoute` decides how, from the
// resolver's present settings, and `pointResolver` applies the choice.

import { isIPv6 } from "node:net";
import type { LeaderContext } from "../../core/leader/context.ts";
import type { BindOperation, MachineLink } from "../../core/machine/link.ts";
import { runScript } from "../../core/machine/script.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../core/reconcile/hooks.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import { shellScript } from "../../util/shell-script.ts";

const directory = "/run/flotilla-names";

/** Runs the script again whenever networkd or resolved records something new about links. */
const linkWatch = "flotilla-names.path";
const relayLink = "flotilla-dns";
const relayListener = "127.0.0.55:7453";
const dropIn = "/run/systemd/resolved.conf.d/flotilla.conf";

export const resolverUnit = "systemd-resolved.service";

/** The settings of systemd-resolved on a machine, wherever they come from. */
export interface ResolverState {
  /** Servers for the whole machine, of resolved.conf, its drop-ins or /etc/resolv.conf. */
  readonly servers: readonly string[];
  readonly domains: readonly string[];
  /** Whether the servers of some link receive queries for any domain. */
  readonly isServedByLinks: boolean;
  /** Whether queries for other domains go only to the servers of links. See `linkScript`. */
  readonly isKeptToLinks: boolean;
  /** Whether programs bypass systemd-resolved and ask the servers that it lists: first the global ones, then those of links. */
  readonly isBypassed: boolean;
  /** Whether programs ask systemd-resolved itself, through its stub listener or its NSS module. */
  readonly isQueried: boolean;
  readonly hasRelay: boolean;
}

/** resolvectl breaks lines at the terminal's width. A link may get its servers a moment after its address. */
const script = shellScript("features/dns/scripts/resolver.sh", {
  LINK_WATCH: linkWatch,
  RELAY_LINK: relayLink,
  DROP_IN: dropIn,
}).trimEnd();

/** Rejects with "resolver-silent", or if the connection ends. */
export async function askResolver(connection: Connection): Promise<ResolverState> {
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: script,
    asUser: true,
    failure: {
      code: "resolver-silent",
      message: (stderr) => `systemd-resolved is not responding: ${stderr}`,
    },
  }).catch((error) => {
    if (!(error instanceof FlotillaError) || error.code !== "timeout") throw error;
    throw new FlotillaError("resolver-silent", "resolvectl is not responding", { at: connection.at });
  });

  return parseResolver(stdout);
}

/**
 * Parses the script's output. Each section name is followed by lines such as `Global: 192.0.2.1` and `Link 2 (eth0):
 * 192.0.2.2`.
 */
export function parseResolver(text: string): ResolverState {
  const values = new Map<string, readonly string[]>();
  const sections = new Set<string>();
  let section = "";

  for (const line of text.split("\n")) {
    const [, scope, rest = ""] = /^(Global|Link \d+ \([^)]*\)):(.*)$/.exec(line) ?? [];
    if (scope !== undefined) {
      values.set(
        `${section} ${scope}`,
        rest.split(" ").filter((word) => word !== ""),
      );
    } else if (/^[a-z-]+$/.test(line)) {
      section = line;
      sections.add(line);
    }
  }

  const links = [...values].filter(([key, servers]) => key.startsWith("dns Link") && servers.length > 0);
  return {
    servers: (values.get("dns Global") ?? []).map(plainServer),
    domains: values.get("domain Global") ?? [],
    isServedByLinks: links.some(([key]) => values.get(key.replace("dns", "default-route"))?.[0] === "yes"),
    isKeptToLinks: sections.has("kept-to-links"),
    isBypassed: sections.has("bypassed"),
    isQueried: sections.has("queried"),
    hasRelay: sections.has("relay"),
  };
}

/** In the form of systemd-resolved: without port 53. */
export function plainServer(server: string): string {
  const host = server.replace(/^(?:\[(.+)\]|([^:]+)):53$/, "$1$2");
  return isIPv6(host) && !host.includes("%") ? new URL(`http://[${host}]`).hostname.slice(1, -1) : host;
}

/** Marks a `~.` that Flotilla has set. */
const mark = "~by.flotilla.invalid";

/**
 * systemd-resolved sends every query to the global servers as well as to those of links, so the lookup of a nonexistent name
 * waits for members that are down. With the domain `~.` on the links, only their servers are queried. If another program,
 * such as a VPN, has set `~.` on a link, only that link must have it. A change during a run triggers no second run, so the
 * script checks again.
 */
export const linkScript = shellScript("features/dns/scripts/links.sh", { MARK: mark });

/** A transient unit needs no reload of systemd. */
const watchScript = shellScript("features/dns/scripts/watch-links.sh", {
  DIRECTORY: directory,
  LINK_WATCH: linkWatch,
  LINK_SERVICE: linkWatch.replace(".path", ".service"),
  LINK_UNIT: linkWatch.replace(".path", ""),
}).trimEnd();

/** Turns the routing of `linkScript` on or off. Rejects with "resolver-failed", or if the connection ends. */
async function keepToLinks(connection: Connection, isKept: boolean): Promise<void> {
  await runScript(connection, {
    shell: "bash",
    text: watchScript,
    name: "flotilla-names",
    args: [isKept ? "yes" : "no", linkScript],
    failure: {
      code: "resolver-failed",
      message: (stderr) => `cannot configure per-interface DNS routing in systemd-resolved: ${stderr}`,
    },
  });
}

/** Starts or updates the relay, and returns whether that was necessary. Without `names`, stops it. Rejects as `keepToLinks` does. */
async function relayZone(connection: Connection, names: NameService | undefined): Promise<boolean> {
  const { stdout } = await runScript(connection, {
    shell: "bash",
    text: shellScript("features/dns/scripts/relay.sh", {
      LINK: relayLink,
      LISTENER: relayListener,
      DIRECTORY: directory,
    }),
    name: "flotilla-names",
    args: names ? [names.zone, ...names.servers()] : [],
    failure: { code: "resolver-failed", message: (stderr) => `cannot configure the DNS relay: ${stderr}` },
  });

  return stdout.trim() === "started";
}

declare module "../../core/leader/context.ts" {
  interface LeaderServices {
    /** The name servers to configure on machines. Without it, their resolvers are not changed. */
    readonly names?: NameService | undefined;
  }
}

/** The cluster's DNS zone and its servers. */
export interface NameService {
  readonly zone: string;
  /** Addresses such as `192.0.2.1:53`, one for each member. That on the machine `near` is first, because containers ask in order. */
  servers(near?: string): readonly string[];
}

type ResolverLink = Pick<
  MachineLink,
  | "states"
  | "readFiles"
  | "writeFiles"
  | "removeFiles"
  | "restart"
  | "askResolver"
  | "keepToLinks"
  | "relayZone"
>;

/** `~` sends only questions for names in the zone to these servers. */
export const resolverFile = ({ zone, servers }: NameService): string =>
  `# Written by flotillad: names of the cluster.\n[Resolve]\nDNS=${servers().join(" ")}\nDomains=~${zone}\n`;

const serversIn = (file = ""): string[] => /^DNS=(.*)$/m.exec(file)?.[1]?.split(" ").map(plainServer) ?? [];

/** How many servers in /etc/resolv.conf the C library asks. */
const LISTED_SERVERS_MAX = 3;

/** How queries for the zone reach the members: as the global servers, through a relay (see relay.sh), or not at all. */
type ZoneRoute = { readonly kind: "global" | "relay" } | { readonly kind: "none"; readonly reason: string };

/**
 * Global servers are preferred, because containers on a default network inherit them. But systemd-resolved treats them all as
 * equivalent, so the members can be global only if links serve every other name.
 */
export function chooseRoute(state: ResolverState, wanted: readonly string[], present?: string): ZoneRoute {
  // resolvectl lists a link's server as global too, if it is on loopback.
  const own = [...wanted, ...serversIn(present), relayListener];
  const hasOthers = state.servers.some((server) => !own.includes(server));

  // Any server of ours would disable the fallback servers.
  if (!hasOthers && !state.isServedByLinks) return { kind: "none", reason: "the machine has no DNS server" };

  const isListFull = state.isBypassed && wanted.length >= LISTED_SERVERS_MAX;
  if (!hasOthers && !isListFull && !state.domains.includes("~.")) return { kind: "global" };
  if (state.isQueried) return { kind: "relay" };

  return { kind: "none", reason: "/etc/resolv.conf lists the DNS servers directly" };
}

export const resolverRemedy =
  "give systemd-resolved a DNS server, and link /etc/resolv.conf to /run/systemd/resolve/stub-resolv.conf";

/**
 * Configures systemd-resolved, if it runs, to query the members for the cluster's zone. Returns whether anything changed.
 * Rejects with "resolver-taken" if that would break other lookups.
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
  const route = chooseRoute(state, wanted, present);
  if (route.kind !== "relay" && state.hasRelay) await link.relayZone(undefined);

  if (route.kind !== "global") {
    if (present !== undefined) {
      await link.removeFiles([dropIn]);
      await restart(link);
    }

    if (state.isKeptToLinks) await link.keepToLinks(false);
    if (route.kind !== "none") return link.relayZone(names);

    throw new FlotillaError(
      "resolver-taken",
      `adding the members as DNS servers would break other lookups: ${route.reason}`,
      {
        hint: `${resolverRemedy}; or forward the zone ${names.zone} to the members in the machine's resolver`,
      },
    );
  }

  if (!state.isKeptToLinks) await link.keepToLinks(true);
  const text = resolverFile(names);

  const isInEffect =
    wanted.every((server) => state.servers.includes(server)) && state.domains.includes(`~${names.zone}`);

  // The connection may have been lost between the file and the restart. A service that has just started has read the file.
  if (present === text && (isInEffect || hasJustStarted)) return false;

  if (present !== text) await link.writeFiles([{ path: dropIn, text }]);
  await restart(link);
  return true;
}

async function restart(link: Pick<MachineLink, "restart">): Promise<void> {
  const result = await link.restart(resolverUnit);
  if (result !== "done") {
    throw new FlotillaError("resolver-failed", `could not restart ${resolverUnit}: ${result}`);
  }
}

/** A failure is only logged, because the machine can run units without the cluster's names. */
function updateResolver(
  { names, log, view }: Pick<LeaderContext, "names" | "log" | "view">,
  machine: string,
  link: MachineLink,
  hasJustStarted = false,
): void {
  if (!names) return;

  const servers = () => names.servers(view.state.machines.get(machine)?.address);
  pointResolver(link, { ...names, servers }, hasJustStarted).then(
    (isNew) =>
      isNew && log("info", `resolver configured to query the members for zone ${names.zone}`, { machine }),
    (error) => log("warning", `could not configure the resolver: ${describeError(error)}`, { machine }),
  );
}

const operations = (bind: BindOperation) => ({
  askResolver: bind(askResolver),
  keepToLinks: bind(keepToLinks),
  relayZone: bind(relayZone),
});

declare module "../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  onReady: ({ context, machineId, link }) => updateResolver(context, machineId, link),
  hostUnits: new Map([
    [
      resolverUnit,
      // systemd-resolved may have just been installed, or have new name servers.
      (context, link, { active }) => {
        if (active === "active") updateResolver(context, link.inventory.machineId, link, true);
      },
    ],
  ]),
};
