import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { createRootDisk, rootImageOf } from "./root-disk.ts";

/** What makes a machine itself; kept on its disk, which outlives every power cycle. */
export interface Identity {
  readonly machineId: string;
  /** `ssh-ed25519 AAAA...`, to be pinned. */
  readonly hostKey: string;
}

/** Makes a key pair without passphrase at `file` unless there is one; gives the public key without its comment. */
export function ensureKey(file: string, comment: string): string {
  if (!existsSync(file)) {
    execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-C", comment, "-f", file]);
  }

  return readFileSync(`${file}.pub`, "utf8").split(" ", 2).join(" ");
}

/** A machine-id that stays the same when a rig of the same name is made again. */
const machineIdOf = (rig: string, name: string): string =>
  createHash("md5").update(`flotilla rig ${rig} ${name}`).digest("hex");

const hosts = (prefix: string): string =>
  [
    "127.0.0.1 localhost",
    `${prefix}1 nas host`,
    ...Array.from({ length: 9 }, (_, index) => `${prefix}${11 + index} m${index + 1}`),
    "",
  ].join("\n");

const network = (prefix: string, address: string): string => `[Match]
Name=host0
[Network]
Address=${address}/24
Gateway=${prefix}1
LinkLocalAddressing=no
IPv6AcceptRA=no
`;

/** A container has no udev, and so no nodes for the host's loop devices. A loop device is detached when its last mount goes. */
const loopNodes = [
  "c /dev/loop-control 0600 - - - 10:237\n",
  ...Array.from({ length: 128 }, (_, index) => `b /dev/loop${index} 0600 - - - 7:${index}\n`),
].join("");

const loopNodesUnit = `[Unit]
DefaultDependencies=no
Before=local-fs-pre.target
Wants=local-fs-pre.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=systemd-tmpfiles --create /etc/loop-nodes.conf
`;

/** Gives the machine in `directory` its disk (the upper directory of an overlay) unless it has one already. */
export function prepareDisk(o: {
  directory: string;
  rig: string;
  name: string;
  /** An address without its host number. */
  prefix: string;
  address: string;
  publicKeyFile: string;
  sizeGb: number;
}): Identity {
  const upper = `${o.directory}/upper`;
  const machineId = machineIdOf(o.rig, o.name);

  // The disk cannot be read between a power cut and the next boot, so the key is also kept beside it.
  const hostKeyFile = `${o.directory}/host_key`;

  // Directories of the upper layer hide those of the base with their mode: a tight umask would lock users out.
  const umask = process.umask(0o022);
  mkdirSync(o.directory, { recursive: true });

  const hostKey = ensureKey(hostKeyFile, o.name);
  if (!existsSync(rootImageOf(o.directory))) {
    createRootDisk(o.directory, o.sizeGb);

    const put = (path: string, text: string, mode = 0o644) => {
      mkdirSync(dirname(upper + path), { recursive: true });
      writeFileSync(upper + path, text, { mode });
    };

    put("/etc/machine-id", `${machineId}\n`);
    put("/etc/hostname", `${o.name}\n`);
    put("/etc/resolv.conf", "# The host's name server is outside the rig.\n");
    put("/etc/hosts", hosts(o.prefix));
    put("/etc/systemd/network/10-host0.network", network(o.prefix, o.address));
    put("/etc/loop-nodes.conf", loopNodes);
    put("/etc/systemd/system/loop-nodes.service", loopNodesUnit);
    put("/etc/systemd/system/local-fs.target.d/loop-nodes.conf", "[Unit]\nWants=loop-nodes.service\n");

    // In a container, systemd does not sync at shutdown.
    put("/usr/lib/systemd/system-shutdown/sync", "#!/bin/sh\nsync -f /\n", 0o755);
    put("/etc/ssh/ssh_host_ed25519_key", readFileSync(hostKeyFile, "utf8"), 0o600);
    put("/etc/ssh/ssh_host_ed25519_key.pub", readFileSync(`${hostKeyFile}.pub`, "utf8"));
    put("/etc/ssh/rig_keys", readFileSync(o.publicKeyFile, "utf8"));
  }

  process.umask(umask);
  return { machineId, hostKey };
}
