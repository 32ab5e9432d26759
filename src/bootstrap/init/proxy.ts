// Compose projects with routes need a proxy and DNS records before visitors can reach them. This file plans the proxy
// that `flotillactl init` adds to the first such project, and lists the records that the user must create.

import { existsSync, readdirSync } from "node:fs";
import { isIP, isIPv4, isIPv6 } from "node:net";
import { basename, dirname, join } from "node:path";
import { convertIn } from "../../features/containers/commands/compose-files.ts";
import { isPublicAddress } from "../../util/networks.ts";
import { readSettings } from "../../util/text-file.ts";
import type { DraftMachine, FoundMachine } from "./draft.ts";
import { isTaken, type NewFile } from "./files.ts";

/** What the routes of the Compose projects need. */
export interface ProxyPlan {
  readonly hosts: readonly string[];
  readonly files: readonly NewFile[];
  readonly notes: readonly string[];
}

export interface DnsRecord {
  readonly name: string;
  readonly type: "A" | "AAAA";
  readonly address: string;
}

/** The shortest TTL that Cloudflare and Hetzner accept. */
const TTL_S = 60;

export const proxySettings = `# The proxy for the routes of all projects. It runs on every machine, and obtains their certificates.
[[render]]
template = "caddy.service"
# Any other proxy for routes that you deploy replaces this one.
set.fallback = true
# With a floating IP address, a single proxy runs, and visitors follow its failover. See docs/guides/ingress.md.
# set.address = "192.0.2.50/32"
# set.address_hook = "hetzner:cloud.env"
`;

function definesProxy(folder: string): boolean {
  const path = join(folder, "flotilla.toml");
  return (
    existsSync(join(folder, "ingress.service")) ||
    (existsSync(path) && readSettings(path).includes("caddy.service"))
  );
}

/** The proxy goes into the first project with routes, so that one `apply` starts both. Errors in a project are left to `apply`. */
export function planProxy(directory: string, composeFiles: readonly string[]): ProxyPlan {
  const projects = composeFiles.map((path) => {
    const { files, hasExtension } = convertIn(join(directory, dirname(path)), basename(path));
    const routes = files.flatMap(({ text }) => [...text.matchAll(/^Route=(?:http:\/\/)?([^/=\n]+)/gm)]);
    const hosts = routes.map(([, host = ""]) => host.toLowerCase());
    return { path: join(dirname(path), "flotilla.toml"), hasExtension, hosts };
  });

  const hosts = [...new Set(projects.flatMap((project) => project.hosts))];
  const first = projects.find((project) => project.hosts.length > 0);
  if (!first || [".", ...readdirSync(directory)].some((name) => definesProxy(join(directory, name)))) {
    return { hosts, files: [], notes: [] };
  }

  // Beside flotilla.toml, apply ignores a Compose file that has x-flotilla only in included files.
  if (isTaken(join(directory, first.path)) || !first.hasExtension) {
    return { hosts, files: [], notes: ["The routes still need a proxy; see docs/guides/ingress.md"] };
  }

  return { hosts, files: [{ path: first.path, text: proxySettings }], notes: [] };
}

/** At most one address of each family. Behind NAT, only the operator's login can show the public one. */
function addressesForVisitors({ host, reachedAt = "", addresses }: FoundMachine): string[] {
  const routed = addresses.filter(({ hasDefaultRoute }) => hasDefaultRoute).map(({ address }) => address);
  const all = [host, reachedAt, ...routed];
  const open = all.filter(isPublicAddress);

  return [open.find(isIPv4) ?? all.find(isIPv4), open.find(isIPv6) ?? [host].find(isIPv6)].flatMap(
    (address) => address ?? [],
  );
}

/** Adds the entry of the DNS updater to the proxy's file. It is commented out, because only the user knows the provider. */
export function withUpdater(file: NewFile, plan: ProxyPlan, machines: readonly DraftMachine[]): NewFile {
  const hosts = plan.hosts.filter((name) => isIP(name) === 0);
  if (hosts.length === 0 || !plan.files.some(({ path }) => path === file.path)) {
    return file;
  }

  const pairs = machines.flatMap((machine) =>
    addressesForVisitors(machine).map((address) => `${machine.address}=${address}`),
  );

  const isSame = pairs.join() === machines.map(({ address }) => `${address}=${address}`).join();
  const isPublic = machines.flatMap(addressesForVisitors).every(isPublicAddress);
  const warning = " # For a site on the internet, put a public address after each =.";
  const listOf = (words: readonly string[]): string => `[${words.map((word) => `"${word}"`).join(", ")}]`;

  const lines = [
    "",
    "# To take dead machines out of DNS, enable this entry. docs/guides/ingress.md has scripts for several providers.",
    "# [[render]]",
    '# template = "dns-records.service"',
    `# set.hosts = ${listOf(hosts)}`,
    '# set.script = "publish.sh"',
    `# set.ttl_s = ${TTL_S}`,
    ...(isSame ? [] : [`# set.addresses = ${listOf(pairs)}${isPublic ? "" : warning}`]),
    "",
  ];

  return { ...file, text: file.text + lines.join("\n") };
}

export const dnsRecords = (hosts: readonly string[], machines: readonly FoundMachine[]): DnsRecord[] =>
  hosts
    .filter((name) => isIP(name) === 0)
    .flatMap((name) =>
      machines
        .flatMap(addressesForVisitors)
        .map((address): DnsRecord => ({ name, type: isIPv6(address) ? "AAAA" : "A", address })),
    );

export function explainRecords(records: readonly DnsRecord[]): string[] {
  if (records.length === 0) return [];

  return [
    "",
    "Create these DNS records before you apply, and allow ports 80 and 443 in your firewalls:",
    ...records.map(({ name, type, address }) => `  ${name}. ${TTL_S} IN ${type} ${address}`),
    ...(records.every(({ address }) => isPublicAddress(address))
      ? []
      : ["A public CA cannot reach private addresses; use the public ones that lead to them"]),
  ];
}
