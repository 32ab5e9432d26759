// `flotillactl init` knows only how to log in to a machine. This file asks the machine for the rest, such as its host
// name, addresses and file system. draft.ts makes a cluster file from the answers.

import { isIP } from "node:net";
import { runScript } from "../../core/machine/script.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import { earlyoomObstacleScript } from "../../features/memory/setup/earlyoom.ts";
import { valuesOfKey } from "../../util/key-lines.ts";
import { shellScript } from "../../util/shell-script.ts";
import { MESH_INTERFACE } from "../subnet.ts";

export interface InterfaceAddress {
  readonly address: string;
  /** `192.0.2.11/24` */
  readonly network: string;
  readonly hasDefaultRoute: boolean;
}

/** The file system of /var/lib, and what else determines whether it can hold a pool. */
export interface Storage {
  readonly fileSystem: string | undefined;
  readonly sizeBytes: number;
  readonly freeBytes: number;
  readonly hasPool: boolean;
  /** The size of that pool if it is in a file, and otherwise 0. */
  readonly poolBytes: number;
  /** The missing requirements of a pool: `loop devices`. */
  readonly lacks: readonly string[];
}

/** What a cluster file must say about a machine, beyond the operator's login. */
export interface Description {
  readonly hostName: string;
  /** The machine's own end of the operator's connection. Behind NAT it is not the address that the operator gave. */
  readonly reachedAt: string | undefined;
  /** The addresses at which sshd listens, as ss prints them: `0.0.0.0`, `[::]`, or `*` for both. Empty if unknown. */
  readonly sshListeners: readonly string[];
  /** IPv4 first. */
  readonly addresses: readonly InterfaceAddress[];
  /** ID and VERSION_ID of os-release: `debian 13`. */
  readonly system: string;
  readonly packageManager: string | undefined;
  /** The version of Podman that is installed, or that apt offers. */
  readonly podman: string | undefined;
  readonly runsDocker: boolean;
  readonly storage: Storage;
  readonly kernel: string;
  readonly kernelBuild: string;
  /** Of the kernel modules that synchronous volumes use. */
  readonly absentModules: readonly string[];
  readonly drbdVersion: string | undefined;
  /** Why earlyoom does not suit the machine: `is a container`. */
  readonly earlyoomObstacle: string | undefined;
  /** The running services and containers that are no part of the operating system. */
  readonly ownServices: readonly string[];
  /** In the kernel, or as wireguard-go. */
  readonly hasWireGuard: boolean;
  readonly hasMeshTools: boolean;
  /** From an earlier bootstrap. It is not among `addresses`. */
  readonly meshAddress: string | undefined;
  /** Its IPv4 routes and Podman's networks. */
  readonly networks: readonly string[];
}

/** Networks of containers and virtual machines end at the machine. */
const localInterface = /^(docker|podman|br-|cni|flannel|veth|virbr|lx[cd]br|incusbr)/;

/** What a fresh server of a supported distribution or a provider runs. An unknown unit counts as the user's, which is the safe side. */
const systemUnits = `systemd-* init session-* user@* getty@* *-getty *-getty@* dbus dbus-* ssh ssh@* sshd sshd@* cron crond atd rsyslog
  chrony chronyd ntp ntpd ntpsec NetworkManager networkd-dispatcher networking ifup@* dhcpcd ModemManager wpa_supplicant polkit udisks2
  upower fwupd packagekit snapd unattended-upgrades apt-daily* auditd irqbalance multipathd iscsid lvm2-* mdmonitor smartd smartmontools
  acpid haveged rngd tuned firewalld fail2ban sssd* gssproxy rpcbind rpc-* exim4 uuidd earlyoom cloud-* qemu-guest-agent open-vm-tools
  vgauth vmtoolsd hv-* walinuxagent waagent google-* *amazon-ssm-agent droplet-agent do-agent flotilla-mesh`;

const systemUnit = new RegExp(
  `^(${systemUnits.split(/\s+/).join("|").replaceAll("*", ".*")})\\.(service|scope)$`,
);

/** Reads the lines of describe.sh. */
export function parseDescription(output: string): Description {
  const valuesOf = (key: string): string[] => valuesOfKey(output, key).map((value) => value.trim());
  const addresses = valuesOf("address").flatMap((line) => {
    const [network = "", device = ""] = line.split(" ");
    const [address = ""] = network.split("/");
    const hasDefaultRoute = valuesOf("default-route").includes(device);
    const isLocal = device === MESH_INTERFACE || (localInterface.test(device) && !hasDefaultRoute);

    return isIP(address) === 0 || isLocal ? [] : { address, network, hasDefaultRoute };
  });

  const [, fileSystem, size = 0, free = 0] = /^(\S+) (\d+) (\d+)$/.exec(valuesOf("disk")[0] ?? "") ?? [];
  return {
    hostName: valuesOf("host-name")[0] ?? "",
    reachedAt: valuesOf("reached-at").find((address) => isIP(address) !== 0),
    sshListeners: valuesOf("ssh-listener"),
    addresses: addresses.sort((a, b) => isIP(a.address) - isIP(b.address)),
    system: valuesOf("system")[0] ?? "linux",
    packageManager: valuesOf("package-manager")[0],
    podman: /\d+\.\d+/.exec(valuesOf("podman")[0] ?? "")?.[0],
    runsDocker: valuesOf("docker").length > 0,
    kernel: valuesOf("kernel")[0] ?? "",
    kernelBuild: valuesOf("kernel-build")[0] ?? "",
    absentModules: valuesOf("absent-module"),
    drbdVersion: valuesOf("drbd")[0],
    earlyoomObstacle: valuesOf("earlyoom-obstacle")[0],
    ownServices: [
      ...valuesOf("running-unit").filter((unit) => !systemUnit.test(unit)),
      ...valuesOf("lingering-user").map((user) => `the services of user ${user}`),
    ],
    hasWireGuard: valuesOf("wireguard").length > 0,
    hasMeshTools: valuesOf("mesh-tools").length > 0,
    meshAddress: valuesOf("address")
      .find((line) => line.endsWith(`/16 ${MESH_INTERFACE}`))
      ?.split("/")[0],
    networks: valuesOf("network"),
    storage: {
      fileSystem,
      sizeBytes: Number(size),
      freeBytes: Number(free),
      hasPool: valuesOf("pool").length > 0,
      poolBytes: Number(valuesOf("pool-bytes")[0] ?? 0),
      lacks: valuesOf("pool-lacks"),
    },
  };
}

/** Rejects with "machine-survey-failed", or when the connection ends. */
export async function describeMachine(connection: Connection): Promise<Description> {
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: `${shellScript("bootstrap/scripts/mesh-facts.sh")}${shellScript("bootstrap/scripts/describe.sh")}print_mesh_facts`,
    name: "flotilla-describe",
    args: [earlyoomObstacleScript()],
    asUser: true,
    failure: { code: "machine-survey-failed", message: (why) => `cannot inspect the machine: ${why}` },
  });

  return parseDescription(stdout);
}
