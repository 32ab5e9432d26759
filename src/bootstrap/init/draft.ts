// `flotillactl init` has inspected the machines, and must now propose a cluster. This file chooses their names, the
// addresses at which they reach each other, and which of them become members. It then writes the text of cluster.toml.

import { isIP } from "node:net";
import type { LeaseParameters } from "../../core/lease/bound.ts";
import { standardLease } from "../../core/lease/tolerance.ts";
import { formatSize } from "../../core/unit/values.ts";
import { STANDARD_RESERVE_BYTES } from "../../features/memory/decisions/room.ts";
import { FlotillaError } from "../../util/error.ts";
import { isPublicAddress } from "../../util/networks.ts";
import { contains } from "../firewall.ts";
import type { Login } from "../login.ts";
import type { Description } from "./description.ts";
import { earlyoomSettings } from "./earlyoom.ts";
import { leaseSettings } from "./lease.ts";
import { meshSettings } from "./mesh.ts";
import { chooseWitness, type PoolChoice } from "./pool.ts";

/** A machine as the operator named it and as it describes itself. */
export interface FoundMachine extends Description, Pick<Login, "identity" | "keyFile"> {
  readonly host: string;
  readonly user: string;
  readonly port: number;
  readonly hostKey: string;
  readonly sshHost?: string | undefined;
  /** Behind NAT: the public address at which the operator reached it. */
  readonly outerAddress?: string | undefined;
}

export interface DraftMachine extends FoundMachine {
  readonly name: string;
  readonly address: string;
  readonly isMember: boolean;
  readonly isWitness: boolean;
  /** The machines are behind NAT, and their private addresses do not connect. */
  readonly isIsolated?: boolean;
  /** Why its sshd would reject a member that came through the mesh. */
  readonly meshRejection?: string | undefined;
}

export interface Draft {
  readonly name: string;
  readonly identity: string | undefined;
  readonly jump: string | undefined;
  readonly machines: readonly DraftMachine[];
  readonly pool: PoolChoice;
  readonly isSync: boolean;
  readonly lease?: LeaseParameters;
  /** The subnet of the mesh. */
  readonly mesh?: string | null;
  /** The packages that a machine needs for the application. */
  packagesOf(machine: Description): readonly string[];
}

/** The name of a cluster that is described in this directory. */
export const clusterNameOf = (directory: string): string =>
  directory
    .replace(/[^a-zA-Z0-9]+/g, "-")
    .slice(0, 63)
    .replace(/^-|-$/g, "") || "cluster";

const isDistinct = (values: readonly unknown[]): boolean => new Set(values).size === values.length;

/** The host names if all of them can tell the machines apart, and otherwise m1, m2 and so on. */
function chooseNames(machines: readonly FoundMachine[]): string[] {
  const names = machines.map(({ hostName }) => hostName.split(".")[0] ?? "");
  const isUsable = (name: string): boolean => /^[a-z][\w-]{0,62}$/i.test(name) && name !== "localhost";
  return names.every(isUsable) && isDistinct(names) ? names : names.map((_, index) => `m${index + 1}`);
}

/**
 * The addresses at which the machines reach each other. The cluster stays off the public network if it can, so a second network that
 * all machines share is preferred to the public addresses at which the operator reached them.
 * @throws FlotillaError `address-unknown`
 */
function chooseAddresses(machines: readonly FoundMachine[]): string[] {
  const isUsable = (choice: readonly (string | undefined)[]): choice is string[] =>
    isDistinct(choice) && choice.every((address) => address !== undefined);

  const reached = machines.map(({ reachedAt = "" }) =>
    isIP(reachedAt) === 0 || /^(127\.|::1$|fe80:)/.test(reachedAt) ? undefined : reachedAt,
  );
  if (isUsable(reached) && !reached.some(isPublicAddress)) return reached;

  const inner = machines.map(({ addresses }) => addresses.filter(({ hasDefaultRoute }) => !hasDefaultRoute));
  const shared = (inner[0] ?? []).map(({ network }) =>
    inner.map((own) => own.find(({ address }) => contains(network, address))?.address),
  );

  const routed = machines.map(({ addresses }) => addresses.find((one) => one.hasDefaultRoute)?.address);

  // Machines on separate networks may have the same private address.
  const outer = machines.map(({ outerAddress }, index) => outerAddress ?? reached[index]);
  const choice = [...shared, reached, routed, outer].find(isUsable);
  if (choice) return choice;

  throw new FlotillaError("address-unknown", "cannot find a distinct IP address for each machine", {
    hint: "name the machines by the addresses at which they reach each other, with --jump if this host cannot",
  });
}

/** The first three machines become members. Both of two do, so that a rescue can continue from either. A witness replaces the third. */
export function draftMachines(machines: readonly FoundMachine[]): DraftMachine[] {
  const [names, addresses] = [chooseNames(machines), chooseAddresses(machines)];
  const witness = chooseWitness(machines);
  const members = [...new Set([witness ?? [], machines].flat())].slice(0, 3);

  return machines.map((machine, index) => ({
    ...machine,
    name: names[index] ?? "",
    address: addresses[index] ?? "",
    isMember: members.includes(machine),
    isWitness: machine === witness,
  }));
}

type Value = string | number | readonly string[];

/** JSON's strings are valid in TOML. */
const formatValue = (value: Value): string =>
  typeof value === "object" ? `[${value.map(formatValue).join(", ")}]` : JSON.stringify(value);

const setting = (key: string, value: Value | undefined): string[] =>
  value === undefined ? [] : [`${key} = ${formatValue(value)}`];

const poolSettings = (pool: PoolChoice): string[] => [
  "# For a failover that loses no write (DataStandby=sync, or x-flotilla: { standby: sync } in a Compose file), add:",
  '# "drbd-utils", "xfsprogs", "wireguard-tools"',
  "",
  "# A btrfs pool on every machine gives new services atomic snapshots, and a failover that copies no data.",
  "# Databases commit more slowly in it. It can grow later, but not shrink. See docs/guides/local-disks.md.",
  ...(pool.size === null
    ? [`# It is not set, because ${pool.reason}.`, '# pool = { size = "20G" }']
    : [`pool = { size = "${pool.size}" }`]),
];

const syncSettings = [
  "",
  "# New Compose projects get synchronous volumes. In a unit file, write DataStandby=sync. See docs/guides/sync-volumes.md.",
  ...setting("storage", "sync"),
];

const copySettings = [
  "",
  "# Data in a pool are copied to a second machine this often, while they change. A failover loses the writes since the last copy.",
  ...setting("pool_interval", "10s"),
  "",
  "# A service with such copies therefore waits for an unreachable machine beyond its lease, about 40 s in all, also after a real failure.",
  "# With a shorter delay, a brief network failure also loses writes. Other units have no delay, but this key sets the default for all",
  '# except running services with copies. "infinity" covers these too, and leaves every failover to you.',
  '# lease.failover_delay = "22s"',
];

/** The text of cluster.toml. What all machines have in common is written once. */
export function formatClusterFile({
  name,
  identity,
  jump,
  machines,
  pool,
  isSync,
  lease = standardLease,
  mesh,
  packagesOf,
}: Draft): string {
  const lists = machines.map(packagesOf);
  const packages = (lists[0] ?? []).filter((one) => lists.every((list) => list.includes(one)));
  const { user, port } = machines[0] ?? {};

  const tableOf = (machine: DraftMachine): string[] => {
    const own = packagesOf(machine).filter((one) => !packages.includes(one));
    return [
      "[[machine]]",
      ...setting("name", machine.name),
      ...setting("address", machine.address),
      ...setting("public_address", machine.host === machine.address ? undefined : machine.host),
      ...setting("ssh_host", machine.sshHost),
      ...setting("user", machine.user === user ? undefined : machine.user),
      ...setting("port", machine.port === port ? undefined : machine.port),
      ...setting("packages", own.length === 0 ? undefined : own),
      `member = ${machine.isMember}`,
      ...(machine.isWitness ? ["witness = true"] : []),
      ...setting("host_key", machine.hostKey),
      "",
    ];
  };

  return [
    "# Run `flotillactl bootstrap cluster.toml` after every change. `flotillactl bootstrap --example` explains all keys.",
    "# The name cannot change after the first bootstrap.",
    ...setting("name", name),
    ...meshSettings(mesh),
    "",
    "# Bootstrap installs these packages on every machine, and leaves their services disabled.",
    ...setting("packages", packages),
    ...(isSync ? syncSettings : [...poolSettings(pool), ...copySettings]),
    ...leaseSettings(lease),
    "",
    "# Units with Memory= leave this much of each machine's memory to the system and Flotilla.",
    ...setting("memory_reserve", formatSize(STANDARD_RESERVE_BYTES)),
    "",
    ...earlyoomSettings(machines),
    "",
    "# A container keeps its image until you change the name or run `flotillactl apply --pull`.",
    ...setting("pull_policy", "missing"),
    "",
    "# The login to the machines. A user other than root needs passwordless sudo.",
    "[ssh]",
    ...setting("user", user),
    ...setting("port", port),
    ...setting("identity", identity),
    ...setting("jump", jump),
    "",
    "# The machines reach each other at address. This host connects to public_address, if there is one.",
    "# Members take the cluster's decisions. Automatic failover needs three or five.",
    "# A member with witness = true only votes. It runs no units and has no pool, so a small machine is enough.",
    `# To add a machine, add a table with its name and ${mesh ? "both addresses" : "address"}. Bootstrap then asks you to confirm its host key.`,
    ...machines.flatMap(tableOf),
  ].join("\n");
}
