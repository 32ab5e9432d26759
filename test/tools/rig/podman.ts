import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, dirname } from "node:path";
import type { HostPackage } from "./install.ts";
import { rigDirectory } from "./remove.ts";
import { type Machine, openRig, type Rig, type RigOptions } from "./rig.ts";

/** Podman with the programs that its bridged networks need. */
export const podmanPackages = ["podman", "crun", "netavark", "aardvark-dns", "nftables", "catatonit"];

/** The operator's engine, which builds images. */
export const hostPodman: HostPackage = { name: "podman", provides: "podman" };

/** The machines are containers themselves, so they have no cgroup controllers and no higher limits. */
const containersConf = `[containers]
pids_limit = 0
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
`;

/**
 * What Debian's packages of Podman enable. A layer disables the services of its packages, but these are part of any machine with
 * Podman: podman-restart.service, for example, starts containers at boot.
 */
const enabledByDebian = [
  "default.target.wants/podman.service",
  "default.target.wants/podman-auto-update.service",
  "default.target.wants/podman-clean-transient.service",
  "default.target.wants/podman-restart.service",
  "default.target.wants/netavark-dhcp-proxy.service",
  "firewalld.service.wants/netavark-firewalld-reload.service",
  "sockets.target.wants/podman.socket",
  "sockets.target.wants/netavark-dhcp-proxy.socket",
  "timers.target.wants/podman-auto-update.timer",
];

/**
 * Boots machines, by default with Debian 13, that can run containers once an engine is installed. A container engine cannot keep its layers on an
 * overlay, as a machine's root is, so each of `directories` is directly on the machine's disk.
 */
export async function openContainerRig(
  options: RigOptions,
  directories: readonly string[] = ["/var/lib/containers"],
): Promise<Rig> {
  const onHost = (index: number, path: string): string =>
    `${rigDirectory(options.name)}/m${index + 1}/fs/direct${path}`;

  const rig = await openRig({
    ...options,
    releases: options.releases ?? ["trixie"],
    // Quadlet needs it.
    hasCgroupV2: true,
    isOff: true,
    nspawnArguments: Array.from({ length: options.machines }, (_, index) => [
      // The runtime restricts a container's devices with a BPF program, and gives it a keyring.
      "--system-call-filter=bpf keyctl",
      ...directories.map((path) => `--bind=${onHost(index, path)}:${path}`),
    ]),
  });

  await bootForContainers(rig, directories);
  return rig;
}

/** The first boot of a container rig's machines, also after `reinstallMachines`. */
export async function bootForContainers(
  rig: Rig,
  directories: readonly string[] = ["/var/lib/containers"],
): Promise<void> {
  for (const { directory } of rig.machines) {
    for (const path of directories) mkdirSync(`${directory}/fs/direct${path}`, { recursive: true });
    const file = `${directory}/upper/etc/containers/containers.conf`;
    mkdirSync(dirname(file));
    writeFileSync(file, containersConf);

    // systemd ignores these links while Podman is not installed.
    for (const name of enabledByDebian) {
      const link = `${directory}/upper/etc/systemd/system/${name}`;
      mkdirSync(dirname(link), { recursive: true });
      symlinkSync(`/usr/lib/systemd/system/${basename(name)}`, link);
    }
  }

  await Promise.all(rig.machines.map((machine) => machine.boot()));
}

/** Boots machines with Podman. */
export const openPodmanRig = ({ packages = [], ...options }: RigOptions): Promise<Rig> =>
  openContainerRig({ ...options, packages: [...podmanPackages, ...packages] });

/** Gives the host's Podman, in this process and its children, a storage that is removed with the rig. */
export function useOwnPodmanStorage({ directory }: Rig): void {
  const file = `${directory}/storage.conf`;
  writeFileSync(
    file,
    `[storage]
driver = "overlay"
runroot = "${directory}/podman/run"
graphroot = "${directory}/podman/storage"
[storage.options.overlay]
skip_mount_home = "true"
`,
  );

  process.env["CONTAINERS_STORAGE_CONF"] = file;
}

/** Writes the root file system of a Redis image to a tar file on the machine: its server, with the libraries. */
export const packRedis = (machine: Machine, file: string): Promise<string> =>
  machine.exec(
    "sh",
    "-ec",
    `tar -chf "$0" "$1" $(ldd "$1" | grep -o '/[^ ]*')`,
    file,
    "/usr/bin/redis-server",
  );
