import { cpSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { allReady } from "../bench/site.ts";
import { bootstrapCluster, type Cluster, flotillactl } from "../rig/cluster.ts";
import { openRig, type Rig } from "../rig/rig.ts";
import { Api } from "./fleetctl/api.ts";
import type { Place } from "./fleetctl/call.ts";
import { openTunnel } from "./fleetctl/tunnel.ts";

/** Three machines as those of fleet's transcripts: the same ids, addresses and metadata. */
export interface Stage {
  readonly cluster: Cluster;
  /** Where the unit files are; commands run here. */
  readonly directory: string;
  /** What commands find in their environment. */
  readonly env: Readonly<Record<string, string>>;
  /** fleetctl in the same directory; its --tunnel ends on the second machine. */
  readonly fleetctl: Place;
  close(): void;
}

const SUBNET = "172.21.8";
const machineIdOf = (number: number): string => `f1ee${number}${"0".repeat(26)}${number}`;
const units = fileURLToPath(new URL("units", import.meta.url));

export async function openStage(
  say: (line: string) => void,
  { name, isKept }: { name: string; isKept: boolean },
): Promise<Stage> {
  say("booting three machines");
  const rig = await openRig({ name, machines: 3, subnet: SUBNET, isOff: true, isKept, say });
  mkdirSync(`${rig.storage.directory}/shared`);

  for (const [index, machine] of rig.machines.entries()) {
    writeFileSync(`${machine.directory}/upper/etc/machine-id`, `${machineIdOf(index + 1)}\n`);
    mkdirSync(`${machine.directory}/upper/srv`, { recursive: true });
    symlinkSync(`${rig.storage.mountPoint}/shared`, `${machine.directory}/upper/srv/shared`);

    // The rig's sshd takes the key for any user.
    mkdirSync(`${machine.directory}/upper/etc/ssh/sshd_config.d`, { recursive: true });
    writeFileSync(`${machine.directory}/upper/etc/ssh/sshd_config.d/nobody.conf`, "DenyUsers nobody\n");
  }

  await Promise.all(rig.machines.map((machine) => machine.boot()));
  say("making them a cluster");

  const cluster = await bootstrapCluster(rig, () => {}, { disk: "ssd" });
  await allReady(cluster);

  const furniture = furnish(rig);
  return { cluster, ...furniture, ...(await installFleetctl(rig, furniture)) };
}

async function installFleetctl(
  { machines, directory: own }: Rig,
  { directory, env }: Pick<Stage, "directory" | "env">,
): Promise<Pick<Stage, "fleetctl" | "close">> {
  // ssh takes the home of the passwd file, whatever HOME says.
  const home = [
    "-F",
    `${env["HOME"]}/.ssh/config`,
    "-o",
    `UserKnownHostsFile=${env["HOME"]}/.ssh/known_hosts`,
  ];

  const sshTo = (address: string) => [...home, `root@${address}`];
  const tunnel = await openTunnel(sshTo(machines[1]?.address ?? ""), `${own}/stage`);
  const api = new Api(tunnel.path);

  return {
    fleetctl: { api, directory, sshTo },
    close: () => {
      api.end();
      tunnel.close();
    },
  };
}

/** A directory with the unit files, a home of its own, and flotillactl on the path. */
function furnish(rig: Rig): Pick<Stage, "directory" | "env"> {
  const [directory, home, bin] = ["units", "home", "bin"].map((part) => `${rig.directory}/stage/${part}`) as [
    string,
    string,
    string,
  ];

  rmSync(`${rig.directory}/stage`, { recursive: true, force: true });
  cpSync(units, directory, { recursive: true });
  mkdirSync(`${home}/.ssh`, { recursive: true, mode: 0o700 });

  // As a person's ~/.ssh/config says which key is for these machines.
  writeFileSync(`${home}/.ssh/config`, `Host ${SUBNET}.*\n  IdentityFile ${rig.keyFile}\n`, { mode: 0o600 });
  cpSync(rig.knownHostsFile, `${home}/.ssh/known_hosts`);
  mkdirSync(bin);

  writeFileSync(`${bin}/flotillactl`, `#!/bin/sh\nexec '${process.execPath}' '${flotillactl}' "$@"\n`, {
    mode: 0o755,
  });

  const state = `${rig.directory}/operator/rig.flotilla`;
  return {
    directory,
    env: {
      PATH: `${bin}:${process.env["PATH"] ?? ""}`,
      HOME: home,
      LANG: "C.UTF-8",
      FLOTILLACTL_ENDPOINT: `https://${SUBNET}.11:7401`,
      FLOTILLACTL_CA_FILE: `${state}/ca.crt`,
      FLOTILLACTL_CERT_FILE: `${state}/operator.crt`,
      FLOTILLACTL_KEY_FILE: `${state}/operator.key`,
      FLOTILLACTL_SSH_USERNAME: "root",
      FLOTILLACTL_KNOWN_HOSTS_FILE: `${home}/.ssh/known_hosts`,
    },
  };
}
