import { readFileSync, writeFileSync } from "node:fs";
import { parse, stringify } from "smol-toml";
import { JUMP_HOST_NUMBER, publicNameOf } from "./profile.ts";
import type { Rig } from "./rig.ts";

// What the operator of machines with a profile does beyond the manual's examples.

/** Adds the machines' login, public addresses and jump host to a cluster file. */
function adaptClusterFile({ profile, login, networks, jumpHost }: Rig, file: string): void {
  const cluster = parse(readFileSync(file, "utf8")) as {
    ssh?: Record<string, unknown>;
    machine: { name: string; address: string; public_address?: string }[];
  };
  const { privatePrefix, publicPrefix } = networks;
  const hasNames = profile.includes("names");
  for (const machine of cluster.machine) {
    const host = hasNames ? publicNameOf(machine.name) : machine.address.replace(privatePrefix, publicPrefix);
    if (host !== machine.address) machine.public_address = host;
  }
  const jumpHostName = hasNames ? publicNameOf("jump") : bracketed(`${publicPrefix}${JUMP_HOST_NUMBER}`);
  const jump = `${login.user}@${jumpHostName}:${login.port}`;
  cluster.ssh = { ...cluster.ssh, ...login, ...(jumpHost && { jump }) };
  writeFileSync(file, `${stringify(cluster)}\n`);
}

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

/**
 * Adapts the cluster file to the rig's profile, and does what bootstrap's refusals say until its dry run passes.
 * The commands of its warnings exempt the members from the rate limit for SSH, and are run only if `heedsWarnings` is set.
 */
export async function prepareBootstrap(
  rig: Rig,
  file: string,
  flotillactl: (args: readonly string[]) => Promise<{ code: number; stdout: string; stderr: string }>,
  { heedsWarnings }: { readonly heedsWarnings: boolean },
): Promise<void> {
  if (rig.profile.length === 0) return;
  adaptClusterFile(rig, file);
  for (let round = 1; ; round++) {
    const { code, stdout, stderr } = await flotillactl(["bootstrap", file, "--yes", "--dry-run", "--json"]);
    const { failures = [], warnings = [] } = JSON.parse(stdout || "{}") as Record<string, Complaint[]>;
    if (code === 0) {
      if (heedsWarnings) await applyRemedies(rig, warnings);
      return;
    }
    if (round === ROUNDS_MAX || (await applyRemedies(rig, failures)) === 0)
      throw new Error(`bootstrap refuses, and names no change that helps:\n${stdout}${stderr}`);
  }
}

/** Returns how many of the complaints had a remedy. */
async function applyRemedies({ machines }: Rig, complaints: readonly Complaint[]): Promise<number> {
  const applied = complaints.flatMap((complaint) => {
    const machine = machines.find(({ name }) => name === complaint.about);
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
