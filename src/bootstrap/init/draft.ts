// `flotillactl init` has inspected the machines, and must now propose a cluster. This file chooses their names, the
// addresses at which they reach each other, and which of them become members. It then writes the text of cluster.toml.

import { isIP } from "node:net";
import type { LeaseParameters } from "../../core/lease/bound.ts";
import { chooseWitness, type PoolChoice } from "../../features/datasets/setup/pool-size.ts";
import { FlotillaError } from "../../util/error.ts";
import { isPublicAddress } from "../../util/networks.ts";
import { contains } from "../firewall.ts";
import type { Login } from "../login.ts";
import { commonPackages } from "../packages.ts";
import { explainingSteps, suggestingSteps } from "../steps.ts";
import { formatSetting } from "../toml-lines.ts";
import type { Description } from "./description.ts";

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
  /** The limit that the user has chosen, as a value of MaxDataLoss=. */
  readonly maxDataLoss?: string | undefined;
  readonly lease?: LeaseParameters;
  readonly roundTripMs?: number | null;
  /** The subnet of the mesh. */
  readonly mesh?: string | null;
  /** Why the machines cannot have a mesh that they need. */
  readonly meshObstacle?: string | null;
  /** Networks that a mesh must not overlap. */
  readonly avoided?: readonly string[];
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

/** The text of cluster.toml. What all machines have in common is written once. */
export function formatClusterFile(draft: Draft): string {
  const { name, identity, jump, machines, mesh, packagesOf } = draft;
  const packages = commonPackages(draft);
  const { user, port } = machines[0] ?? {};

  const tableOf = (machine: DraftMachine): string[] => {
    const own = packagesOf(machine).filter((one) => !packages.includes(one));
    return [
      "[[machine]]",
      ...formatSetting("name", machine.name),
      ...formatSetting("address", machine.address),
      ...formatSetting("public_address", machine.host === machine.address ? undefined : machine.host),
      ...formatSetting("ssh_host", machine.sshHost),
      ...formatSetting("user", machine.user === user ? undefined : machine.user),
      ...formatSetting("port", machine.port === port ? undefined : machine.port),
      ...formatSetting("packages", own.length === 0 ? undefined : own),
      `member = ${machine.isMember}`,
      ...(machine.isWitness ? ["witness = true"] : []),
      ...formatSetting("host_key", machine.hostKey),
      "",
    ];
  };

  return [
    "# Run `flotillactl bootstrap cluster.toml` after every change. `flotillactl bootstrap --example` explains all keys.",
    "# The name cannot change after the first bootstrap.",
    ...formatSetting("name", name),
    ...suggestingSteps.flatMap((step) => step.suggest?.(draft).settings ?? []),
    "",
    "# The login to the machines. A user other than root needs passwordless sudo.",
    "[ssh]",
    ...formatSetting("user", user),
    ...formatSetting("port", port),
    ...formatSetting("identity", identity),
    ...formatSetting("jump", jump),
    "",
    "# The machines reach each other at address. This host connects to public_address, if there is one.",
    "# Members take the cluster's decisions. Automatic failover needs three or five.",
    "# A member with witness = true only votes. It runs no units and has no pool, so a small machine is enough.",
    `# To add a machine, add a table with its name and ${mesh ? "both addresses" : "address"}. Bootstrap then asks you to confirm its host key.`,
    ...machines.flatMap(tableOf),
  ].join("\n");
}

export const explainDraft = (draft: Draft): string[] =>
  explainingSteps.flatMap((step) => step.suggest?.(draft).notes ?? []);
