import { isIPv6 } from "node:net";
import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { FlotillaError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";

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
