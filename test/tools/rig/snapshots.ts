// What a provider's console does with disks and addresses. Only the root disk is copied, which includes a pool in a file.

import { execFile } from "node:child_process";
import { appendFileSync, copyFileSync, existsSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";
import { withFrozenDisk } from "./freeze-disk.ts";
import { addressFileOf, type Machine, type Rig } from "./rig.ts";
import { mountRootDisk, removeRootDisk, rootImageOf } from "./root-disk.ts";

/** It can be used any number of times, and is removed with the rig. */
export interface DiskSnapshot {
  readonly machine: Machine;
  readonly file: string;
  /** The address that is configured on the disk. */
  readonly address: string;
}

const NETWORK_FILES = ["host0", "public0"].flatMap((name) => [
  `etc/systemd/network/10-${name}.network`,
  `etc/systemd/network/10-${name}.netdev`,
  `etc/NetworkManager/system-connections/${name}.nmconnection`,
]);

const diskOf = ({ kernel, directory }: Machine): string =>
  kernel === "host" ? rootImageOf(directory) : `${directory}/disk`;

const hostNumberOf = (address: string): string => address.replace(/.*[.:]/, "");

async function copyImage(from: string, to: string): Promise<void> {
  await promisify(execFile)("cp", ["--sparse=always", "--remove-destination", from, to]);
}

/** Copies the disk of a machine that is on or off. Its writes wait meanwhile, so the copy is of one moment. */
export async function snapshotDisk(machine: Machine): Promise<DiskSnapshot> {
  const file = `${mkdtempSync(`${machine.directory}/snapshot-`)}/disk`;
  const copy = () => copyImage(diskOf(machine), file);

  if (machine.kernel === "host") {
    if (!machine.isRunning()) mountRootDisk(machine.directory);
    await withFrozenDisk(machine, "/", copy);
  } else if (machine.isRunning()) {
    machine.freeze();
    await copy().finally(machine.thaw);
  } else {
    await copy();
  }

  return { machine, file, address: machine.address };
}

/** Cuts the machine's power if it is on, and replaces its disk. It stays off, and keeps its current address. */
export async function restoreDisk(snapshot: DiskSnapshot, machine = snapshot.machine): Promise<void> {
  if (machine.isRunning()) await machine.vanish();
  if (machine.kernel === "host") removeRootDisk(machine.directory);

  await copyImage(snapshot.file, diskOf(machine));
  if (machine.address !== snapshot.address) configureAddress(machine, snapshot.address);
}

/**
 * Makes another machine from the snapshot, at an address of its own. It is off, and its files are in `upper`. With `hasNewHostKey`,
 * the host key is replaced, as cloud-init would do.
 */
export async function copyMachine(
  rig: Rig,
  snapshot: DiskSnapshot,
  { hasNewHostKey = false } = {},
): Promise<Machine> {
  requirePlainNetwork(rig, snapshot.machine);
  const spare = rig.addSpare(snapshot.machine);
  await restoreDisk(snapshot, spare);

  for (const suffix of hasNewHostKey ? ["", ".pub"] : []) {
    const { directory } = spare;
    copyFileSync(
      `${directory}/host_key${suffix}`,
      `${directory}/upper/etc/ssh/ssh_host_ed25519_key${suffix}`,
    );
  }

  const { hostKey } = hasNewHostKey ? spare : snapshot.machine;
  const copy = Object.assign(spare, { machineId: snapshot.machine.machineId, hostKey });
  addKnownHost(rig, copy);
  return copy;
}

/**
 * Shuts the machine down if it is on, and gives it this host number, from 60 to 99, in the private and the public network. It stays
 * off. `machine.address` changes; host names still resolve to the old address.
 */
export async function changeAddress(rig: Rig, machine: Machine, hostNumber: number): Promise<void> {
  requirePlainNetwork(rig, machine);
  await machine.powerOff();

  const previous = machine.address;
  writeFileSync(addressFileOf(machine.directory), `${rig.networks.privatePrefix}${hostNumber}`);
  configureAddress(machine, previous);
  addKnownHost(rig, machine);
}

function requirePlainNetwork({ profile }: Rig, { kernel, name }: Machine): void {
  if (kernel !== "host" || profile.includes("cloud-init")) {
    throw new Error(`the address of ${name} cannot change: it has its own kernel, or the trait cloud-init`);
  }
}

/** Does on the disk what a provider's DHCP server does. The public interface's MAC address also ends in the host number. */
function configureAddress({ directory, address }: Machine, previous: string): void {
  mountRootDisk(directory);
  const setting = new RegExp(`(?<=address1?=\\S*[.:])${hostNumberOf(previous)}(?=/|$)`, "gim");

  for (const file of NETWORK_FILES.map((path) => `${directory}/upper/${path}`).filter(existsSync)) {
    writeFileSync(file, readFileSync(file, "utf8").replace(setting, hostNumberOf(address)));
  }
}

function addKnownHost({ knownHostsFile, networks, login }: Rig, { address, hostKey }: Machine): void {
  for (const host of new Set([address, networks.publicPrefix + hostNumberOf(address)])) {
    appendFileSync(knownHostsFile, `${login.port === 22 ? host : `[${host}]:${login.port}`} ${hostKey}\n`);
  }
}
