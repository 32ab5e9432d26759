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
export const linkWatch = "flotilla-names.path";

export const resolverUnit = "systemd-resolved.service";

/** The settings of systemd-resolved on a machine, wherever they come from. */
export interface ResolverState {
  /** Servers for the whole machine, of resolved.conf, its drop-ins or /etc/resolv.conf. */
  readonly servers: readonly string[];
  readonly domains: readonly string[];
  /** Whether the servers of a link are asked for names of any domain. */
  readonly isServedByLinks: boolean;
  /** Whether only links are asked for names of other domains: see `keepToLinks()`. */
  readonly isKeptToLinks: boolean;
  /** Whether programs bypass systemd-resolved and ask the servers that it lists: first the global ones, then those of links. */
  readonly isBypassed: boolean;
}

/** resolvectl breaks lines at the terminal's width. A link may get its servers a moment after its address. */
const script = shellScript("features/dns/scripts/resolver.sh", { LINK_WATCH: linkWatch }).trimEnd();

/** Rejects with "resolver-silent" or the connection's end. */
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

/** Reads what the script says: after each word lines as `Global: 192.0.2.1` and `Link 2 (eth0): 192.0.2.1 192.0.2.2`. */
export function parseResolver(text: string): ResolverState {
  const said = new Map<string, readonly string[]>();
  const words = new Set<string>();
  let what = "";
  for (const line of text.split("\n")) {
    const [, about, rest = ""] = /^(Global|Link \d+ \([^)]*\)):(.*)$/.exec(line) ?? [];
    if (about !== undefined)
      said.set(
        `${what} ${about}`,
        rest.split(" ").filter((word) => word !== ""),
      );
    else if (/^[a-z-]+$/.test(line)) {
      what = line;
      words.add(line);
    }
  }
  const links = [...said].filter(([key, servers]) => key.startsWith("dns Link") && servers.length > 0);
  return {
    servers: (said.get("dns Global") ?? []).map(plainServer),
    domains: said.get("domain Global") ?? [],
    isServedByLinks: links.some(([key]) => said.get(key.replace("dns", "default-route"))?.[0] === "yes"),
    isKeptToLinks: words.has("kept-to-links"),
    isBypassed: words.has("bypassed"),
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
 * systemd-resolved asks the machine's global servers for every name, together with those of links. A name that does not exist
 * then waits for members that are off. With the domain `~.` only links are asked. If somebody else has given `~.` to a link,
 * as a VPN does, only that link must be asked. A change during a run starts no second run, so the script looks again.
 */
export const linkScript = shellScript("features/dns/scripts/links.sh", { MARK: mark });

/** A transient unit needs no reload of systemd. */
const watchScript = shellScript("features/dns/scripts/watch-links.sh", {
  DIRECTORY: directory,
  LINK_WATCH: linkWatch,
  LINK_SERVICE: linkWatch.replace(".path", ".service"),
  LINK_UNIT: linkWatch.replace(".path", ""),
}).trimEnd();

/** From now on names of other domains are asked of links only, or no longer so. Rejects with "resolver-failed" or the connection's end. */
export async function keepToLinks(connection: Connection, isKept: boolean): Promise<void> {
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

declare module "../../core/leader/context.ts" {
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

const operations = (bind: BindOperation) => ({
  askResolver: bind(askResolver),
  keepToLinks: bind(keepToLinks),
});

declare module "../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  onReady: ({ context, machineId, link }) => tellNames(context, machineId, link),
  hostUnits: new Map([
    [
      resolverUnit,
      // systemd-resolved may be new there, or have got other name servers.
      (context, link, { active }) => {
        if (active === "active") tellNames(context, link.inventory.machineId, link, true);
      },
    ],
  ]),
};
