import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { cgroupsOf } from "./cgroup.ts";
import { baseImage, buildBase } from "./image.ts";
import type { Chassis } from "./machine.ts";
import { portOf } from "./network.ts";
import { umlChassis } from "./uml.ts";

// Machines on Debian's cloud kernel, which has what user-mode-linux lacks: AppArmor, WireGuard and NAT. QEMU emulates the
// processor, so the host needs no hardware virtualization, and programs run about ten times slower.

/** QEMU comes from Debian 13 on every host. Under Debian 12's version 7.2, a busy guest crashed with corrupt processor flags. */
const EMULATOR = ["trixie", ["qemu-system-x86"]] as const;

/** Installed on these machines. The kernel depends on an initramfs generator, but finds its NVMe disk without one. */
export const qemuPackages = ["linux-image-cloud-amd64", "tiny-initramfs", "udev", "apparmor"] as const;

export interface QemuOptions {
  /** The default is 1,024. */
  readonly memoryMb?: number;
  /** The default is 1. */
  readonly processors?: number;
  /** Appended to the kernel's command line. */
  readonly kernelArguments?: readonly string[];
}

const script = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

/** Creates the machine's root disk and an empty second disk, /dev/vda. */
export async function makeQemuDisk(o: {
  readonly directory: string;
  readonly address: string;
  readonly baseImage: string;
}): Promise<void> {
  await buildBase(() => {}, ...EMULATOR);
  const argv = ["bash", script("qemu-disk.sh"), o.baseImage, o.directory, o.address];
  await promisify(execFile)("unshare", ["--mount", ...argv]);
}

function emulatorCommand(): string[] {
  const [layer, base] = baseImage(...EMULATOR).split(":");
  const libraries = "usr/lib/x86_64-linux-gnu";
  return [
    ...["env", `QEMU_MODULE_DIR=${layer}/${libraries}/qemu`, `${base}/${libraries}/ld-linux-x86-64.so.2`],
    ...[
      "--library-path",
      `${layer}/${libraries}:${base}/${libraries}`,
      `${layer}/usr/bin/qemu-system-x86_64`,
    ],
    ...["-L", `${layer}/usr/share/qemu`, "-L", `${layer}/usr/share/seabios`],
  ];
}

/** The host controls the machine as it does one of user-mode-linux: through SSH, a tap device and a file with the boot ID. */
export function qemuChassis(o: Parameters<typeof umlChassis>[0] & QemuOptions): Chassis {
  const { directory, fullName, address, memoryMb = 1_024, processors = 1, kernelArguments = [] } = o;
  const octets = address.split(".").map((part) => Number(part).toString(16).padStart(2, "0"));

  const commandLine = [
    ...["root=/dev/nvme0n1", "rootwait", "rw", "console=ttyS0", "loglevel=5", "net.ifnames=0"],
    ...["systemd.show_status=0", "panic=-1", "mitigations=off", "cryptomgr.notests"],
    // A busy host delays the timer interrupts by which the kernel checks its clocks.
    ...["no_timer_check", "tsc=reliable", ...kernelArguments],
  ];

  const disk = (name: string, device: string): string[] => [
    ...["-drive", `id=${name},file=${directory}/${name},format=raw,if=none`],
    ...["-device", `${device},drive=${name}`],
  ];

  return {
    ...umlChassis(o),
    kernel: "debian",
    supervisor: [
      ...["bash", script("supervise-uml.sh"), directory, portOf(fullName), cgroupsOf(fullName).join(" ")],
      ...[...emulatorCommand(), "-nodefaults", "-no-reboot", "-display", "none", "-accel", "tcg"],
      ...["-cpu", "qemu64,+rdrand", "-smp", String(processors), "-m", String(memoryMb)],
      ...["-kernel", `${directory}/vmlinuz`, "-append", commandLine.join(" ")],
      ...[...disk("disk", "nvme,serial=rig"), ...disk("data", "virtio-blk-pci")],
      ...["-netdev", `tap,id=net,ifname=${portOf(fullName)},script=no,downscript=no`],
      ...["-device", `virtio-net-pci,netdev=net,romfile=,mac=02:f1:${octets.join(":")}`],
      ...["-serial", "stdio", "-serial", `file:${directory}/seen/boot_id`],
    ],
  };
}
