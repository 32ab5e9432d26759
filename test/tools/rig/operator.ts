import { readFileSync, writeFileSync } from "node:fs";
import { parse, stringify } from "smol-toml";
import { JUMP_HOST_NUMBER, publicNameOf } from "./profile.ts";
import type { Machine, Rig } from "./rig.ts";

// What the operator of machines with a profile does beyond the manual's examples.

export const MESH_SUBNET = "10.77.0.0/16";

/** m1 has the first address, as from `init`. */
export const meshAddressOf = (name: string): string => `10.77.0.${name.slice(1)}`;

/** Whether the cluster knows the machine by this address. */
export const hasAddress = ({ name, address }: Machine, known: string | undefined): boolean =>
  known === address || known === meshAddressOf(name);

/** Adds the machines' login, public addresses, mesh and jump host to a cluster file. */
function adaptClusterFile(rig: Rig, file: string): void {
  const { login, jumpHost } = rig;
  const cluster = parse(readFileSync(file, "utf8")) as {
    mesh?: string;
    ssh?: Record<string, unknown>;
    machine: { name: string; address: string; public_address?: string }[];
  };

  for (const machine of cluster.machine) {
    const host = publicHostOf(rig, machine);
    if (host !== machine.address) machine.public_address = host;
  }

  if (rig.profile.includes("mesh")) {
    cluster.mesh = MESH_SUBNET;
    for (const [index, machine] of cluster.machine.entries()) {
      machine.public_address ??= machine.address;
      machine.address = `10.77.0.${index + 1}`;
    }
  }

  cluster.ssh = { ...cluster.ssh, ...login, ...(jumpHost && { jump: jumpOf(rig) }) };
  writeFileSync(file, `${stringify(cluster)}\n`);
}

const publicHostOf = (
  { profile, networks }: Rig,
  { name, address }: { name: string; address: string },
): string =>
  profile.includes("names")
    ? publicNameOf(name)
    : address.replace(networks.privatePrefix, networks.publicPrefix);

const destinationOf = (rig: Rig, machine: { name: string; address: string }): string =>
  `${rig.login.user}@${bracketed(publicHostOf(rig, machine))}:${rig.login.port}`;

const jumpOf = (rig: Rig): string =>
  destinationOf(rig, { name: "jump", address: `${rig.networks.privatePrefix}${JUMP_HOST_NUMBER}` });

export const bracketed = (address: string): string => (address.includes(":") ? `[${address}]` : address);

interface Complaint {
  readonly about?: string;
  readonly message: string;
  readonly hint?: string;
  readonly commands?: readonly string[];
}

/** The commands that bootstrap printed, or those that set the line of sshd_config that it named. */
function remedyOf({ commands = [], hint = "" }: Complaint): readonly string[] {
  const line = /`([^`']+)` in sshd_config/.exec(hint)?.[1];
  if (line === undefined) return commands;
  return [`echo '${line}' >>/etc/ssh/sshd_config.d/00-flotilla.conf`, "systemctl reload ssh"];
}

/** One refusal may hide the next: the firewall cannot be tested before a login works. */
const ROUNDS_MAX = 4;

type Flotillactl = (args: readonly string[]) => Promise<{ code: number; stdout: string; stderr: string }>;

/** Repeats a command, and does what its refusals say, until it succeeds. Returns its output, which is JSON. */
async function runUntilAccepted(
  rig: Rig,
  args: readonly string[],
  flotillactl: Flotillactl,
): Promise<string> {
  for (let round = 1; ; round++) {
    const { code, stdout, stderr } = await flotillactl([...args, "--json"]);
    if (code === 0) return stdout;

    const { failures = [] } = JSON.parse(stdout || "{}") as Record<string, Complaint[]>;
    if (round === ROUNDS_MAX || (await applyRemedies(rig, failures)) === 0) {
      throw new Error(`${args[0]} refuses, and names no change that helps:\n${stdout}${stderr}`);
    }
  }
}

/** Runs `init` with the profile's logins, public names and jump host in place of the machines' addresses. Returns its output. */
export function initWithProfile(
  rig: Rig,
  args: readonly string[],
  flotillactl: Flotillactl,
): Promise<string> {
  const adapted = args.map((word) => {
    const machine = rig.machines.find(({ address }) => address === word);
    return machine ? destinationOf(rig, machine) : word;
  });
  return runUntilAccepted(rig, [...adapted, ...(rig.jumpHost ? ["--jump", jumpOf(rig)] : [])], flotillactl);
}

/**
 * Adapts the cluster file to the rig's profile, unless `init` wrote it, and does what bootstrap's refusals say until its dry run passes.
 * The commands of its warnings exempt the members from the rate limit for SSH, and are run only if `heedsWarnings` is set.
 */
export async function prepareBootstrap(
  rig: Rig,
  file: string,
  flotillactl: Flotillactl,
  { heedsWarnings, isFromInit = false }: { readonly heedsWarnings: boolean; readonly isFromInit?: boolean },
): Promise<void> {
  if (rig.profile.length === 0) return;

  if (!isFromInit) adaptClusterFile(rig, file);
  const output = await runUntilAccepted(rig, ["bootstrap", file, "--yes", "--dry-run"], flotillactl);
  if (heedsWarnings) await applyRemedies(rig, JSON.parse(output).warnings);
}

/** Returns how many of the complaints had a remedy. */
async function applyRemedies(rig: Rig, complaints: readonly Complaint[]): Promise<number> {
  const applied = complaints.flatMap((complaint) => {
    const machine = rig.machines.find((one) =>
      [one.name, destinationOf(rig, one)].includes(complaint.about ?? ""),
    );
    const script = remedyOf(complaint).join("\n");

    return machine && script ? [{ machine, script, message: complaint.message }] : [];
  });

  for (const { machine, script, message } of applied) {
    console.log(`bootstrap about ${machine.name}: ${message}\n${script.replace(/^/gm, `${machine.name}# `)}`);
    await machine.exec("sh", "-ec", script);
  }

  return applied.length;
}

/** Opens services' TCP ports to the other machines, as the manual asks. Bootstrap cannot know these ports. */
export async function allowPorts({ profile, networks, machines }: Rig, ports: string): Promise<void> {
  if (!profile.includes("firewall")) return;
  const rule = `allow from ${networks.privatePrefix}0/${networks.length} to any port ${ports} proto tcp`;
  await Promise.all(machines.map((machine) => machine.exec("ufw", ...rule.split(" "))));
}

/** Replaces the manual's example network by the rig's. */
export const onRigNetwork = ({ networks }: Rig, text: string): string =>
  text
    .replace(/192\.0\.2\.(\d+)\/24/g, `192.0.2.$1/${networks.length}`)
    .replaceAll("192.0.2.", networks.privatePrefix);
