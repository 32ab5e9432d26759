import { readFileSync } from "node:fs";
import type { Cluster } from "./cluster.ts";
import { command } from "./command.ts";
import { waitUntil } from "./process.ts";
import type { Machine, Rig } from "./rig.ts";

// What the recipes of docs/local-disks.md need.

/** Machines without udev have only the device nodes that are made. The loop device is detached when its mount goes. */
const mountAtBoot = `[Unit]
Before=ssh.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -ec 'mknod /dev/loop-control c 10 237; for n in $$(seq 0 63); do mknod /dev/loop$$n b 7 $$n; done'
ExecStart=/bin/mount -o loop,X-mount.mkdir /srv/nas/%H.img /srv/local
[Install]
WantedBy=multi-user.target
`;

export const hasBtrfs = () => /\bbtrfs$/m.test(readFileSync("/proc/filesystems", "utf8"));

/** Gives each machine a btrfs of its own at /srv/local. They need the package btrfs-progs. */
export async function addBtrfsDisks({ machines }: Rig, size = "1G") {
  const script = `truncate -s ${size} "$0"; mkfs.btrfs -q "$0"
printf %s "$1" >/etc/systemd/system/local-disk.service; systemctl enable --now local-disk.service`;
  for (const machine of machines)
    await machine.exec("sh", "-ec", script, `/srv/nas/${machine.name}.img`, mountAtBoot);
}

/** Makes `copy.key` in the directory; root of every machine accepts it, with these options of authorized_keys. */
export async function shareCopyKey({ machines }: Rig, directory: string, options: string) {
  command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", `${directory}/copy.key`);
  const key = `${options} ${readFileSync(`${directory}/copy.key.pub`, "utf8").trim()}`;
  for (const machine of machines)
    await machine.exec("sh", "-c", 'echo "$0" >>/root/.ssh/authorized_keys', key);
}

/** Waits for a copy that began after now; gives the machine that has it. */
export async function nextCopy(cluster: Cluster, service: string, limitMs = 40_000) {
  const since = Date.now();
  const backup = async () => (await cluster.unit(service).catch(() => undefined))?.backup;
  await waitUntil(limitMs, "it is copied", async () => Date.parse((await backup())?.at ?? "") > since);
  const address = (await backup())?.copiedTo?.address;
  return cluster.rig.machines.find((machine) => machine.address === address) as Machine;
}
