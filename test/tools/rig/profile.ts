import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

// A profile is a list of traits. Each changes the clean machine as a hardening guide or a hosting provider would.

const CLOUD_PACKAGES_OF = {
  "cloud-init": ["cloud-init", "netplan.io", "udev"],
  "global-dns": ["systemd-resolved"],
  "ssh-socket": [],
  "sudo-rs": ["sudo-rs"],
  "unattended-upgrades": ["unattended-upgrades"],
  docker: ["docker.io", "docker-cli"],
} as const;

/** The traits, with the Debian packages that they need. traits.sh applies them, and docs/internals/testing.md describes them. */
const PACKAGES_OF = {
  sudo: [],
  noisy: [],
  shells: ["fish", "zsh"],
  port: [],
  "no-forwarding": [],
  "few-sessions": [],
  firewall: ["ufw"],
  fail2ban: ["fail2ban", "nftables", "python3-systemd"],
  noexec: [],
  public: [],
  names: [],
  jump: [],
  "dbus-broker": ["dbus-broker"],
  chrony: ["chrony"],
  "network-manager": ["network-manager"],
  uutils: ["rust-coreutils"],
  latency: [],
  ipv6: [],
  mesh: ["wireguard-go", "wireguard-tools"],
  ...CLOUD_PACKAGES_OF,
} as const satisfies Record<string, readonly string[]>;

export type Trait = keyof typeof PACKAGES_OF;

const allTraits = Object.keys(PACKAGES_OF) as Trait[];

export const hardened: readonly Trait[] = allTraits.filter(
  (trait) => trait !== "ipv6" && trait !== "mesh" && !(trait in CLOUD_PACKAGES_OF),
);

export const cloud: readonly Trait[] = ["sudo", "firewall", ...(Object.keys(CLOUD_PACKAGES_OF) as Trait[])];
const profiles = new Map(Object.entries({ hardened, cloud }));

/** Debian 12 lacks these packages, or has versions that predate such use. */
export const needsDebian13 = (profile: readonly Trait[]): boolean =>
  profile.some((trait) => ["uutils", "cloud-init", "sudo-rs", "docker"].includes(trait));

/** Reads a list such as `hardened ipv6 -latency`, in which a hyphen removes a trait. */
export function profileAsked(text = process.env["FLOTILLA_RIG_PROFILE"] ?? ""): Trait[] {
  const asked = new Set<Trait>();
  for (const word of text.match(/[^ ,]+/g) ?? []) {
    const name = word.replace(/^-/, "");
    const traits = profiles.get(name) ?? allTraits.filter((trait) => trait === name);
    if (traits.length === 0) {
      throw new Error(
        `FLOTILLA_RIG_PROFILE: ${name}: choose from ${[...profiles.keys(), ...allTraits].join(", ")}`,
      );
    }

    for (const trait of traits) word === name ? asked.add(trait) : asked.delete(trait);
  }

  return allTraits.filter((trait) => asked.has(trait));
}

/** Sorted, so that profiles with the same packages share a layer. */
export const packagesOf = (profile: readonly Trait[]): string[] =>
  profile.flatMap((trait) => PACKAGES_OF[trait]).sort();

export interface Login {
  readonly user: string;
  readonly port: number;
}

export const loginOf = (profile: readonly Trait[]): Login => ({
  user: profile.includes("sudo") ? "ops" : "root",
  port: profile.includes("port") ? 2222 : 22,
});

/** An address is the prefix and a host number. Both networks share the rig's bridge. */
export interface Networks {
  readonly privatePrefix: string;
  /** Equal to the private prefix unless machines have a public interface. */
  readonly publicPrefix: string;
  readonly length: number;
}

export function networksOf(profile: readonly Trait[], number: number, subnet: string): Networks {
  const isIpv6 = profile.includes("ipv6");
  const privatePrefix = isIpv6 ? `fdf1:18:${number}::` : `${subnet}.`;
  const secondPrefix = isIpv6 ? `fdf1:19:${number}::` : `198.19.${number}.`;
  const publicPrefix = profile.includes("public") ? secondPrefix : privatePrefix;

  return { privatePrefix, publicPrefix, length: isIpv6 ? 64 : 24 };
}

export const JUMP_HOST_NUMBER = 10;

/** With the trait `names`, these resolve to the machine's public and private address. */
export const publicNameOf = (machine: string): string => `${machine}.example.test`;
export const privateNameOf = (machine: string): string => `${machine}.internal.test`;

/** Lines for /etc/hosts. */
export function hostNames({ privatePrefix, publicPrefix }: Networks, machines: number): string {
  const linesOf = (index: number) =>
    `${publicPrefix}${10 + index} ${publicNameOf(`m${index}`)}\n${privatePrefix}${10 + index} ${privateNameOf(`m${index}`)}\n`;

  return Array.from({ length: machines }, (_, index) => linesOf(index + 1)).join("");
}

/** The jump host is an ordinary machine on the same networks. */
export const traitsOfJumpHost = (profile: readonly Trait[]): Trait[] =>
  profile.filter((trait) => ["sudo", "port", "public", "names", "ipv6"].includes(trait));

/** Changes the disk of a machine that has not booted yet. */
export async function applyTraits(o: {
  readonly profile: readonly Trait[];
  readonly directory: string;
  readonly image: string;
  readonly hostNumber: number;
  readonly networks: Networks;
  readonly machines: number;
}): Promise<void> {
  const { user, port } = loginOf(o.profile);
  const { privatePrefix, publicPrefix, length } = o.networks;
  const variables = {
    ...{ user, port: `${port}`, length: `${length}`, number: `${o.hostNumber}` },
    ...{ private: privatePrefix, public: publicPrefix, host_names: hostNames(o.networks, o.machines) },
  };

  const script = fileURLToPath(new URL("./traits.sh", import.meta.url));
  await promisify(execFile)(
    "unshare",
    ["--mount", "--net", "bash", script, o.directory, o.image, ...o.profile],
    { env: { PATH: "/usr/sbin:/usr/bin:/sbin:/bin", ...variables } },
  );
}
