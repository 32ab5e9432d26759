import {
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { fileURLToPath } from "node:url";
import { rigAvailable } from "./available.ts";
import { claimNumber } from "./claim.ts";
import { ensureKey, prepareDisk } from "./disk.ts";
import { baseImage, buildBase, type Release, releasesAsked } from "./image.ts";
import { type Kernel, type Machine, machineIn, vanishTogether } from "./machine.ts";
import { createBridges, subnetOf } from "./network.ts";
import { nspawnChassis } from "./nspawn.ts";
import { writePidFile } from "./process.ts";
import {
  applyTraits,
  JUMP_HOST_NUMBER,
  type Login,
  loginOf,
  type Networks,
  needsDebian13,
  networksOf,
  packagesOf,
  privateNameOf,
  profileAsked,
  publicNameOf,
  type Trait,
  traitsOfJumpHost,
} from "./profile.ts";
import { makeQemuDisk, type QemuOptions, qemuChassis, qemuPackages } from "./qemu.ts";
import { ownerOf, removeAbandonedRigs, removeRig, rigDirectory } from "./remove.ts";
import { removeRootDisk, rootImageOf } from "./root-disk.ts";
import { openStorage, type Storage } from "./storage.ts";
import { makeUmlDisk, prepareUml, type UmlOptions, umlChassis, umlPackages } from "./uml.ts";
import { createWorkstation, workstationPrefix } from "./workstation.ts";

export { rigAvailable } from "./available.ts";
export type { Machine } from "./machine.ts";
export { removeRig } from "./remove.ts";
export type { Storage } from "./storage.ts";

/** Machines on a network of their own, with shared storage. */
export interface Rig {
  readonly name: string;
  readonly directory: string;
  readonly machines: readonly Machine[];
  readonly storage: Storage;
  /** Private key that root and the user `ops` (sudo without password) accept on every machine. */
  readonly keyFile: string;
  /** known_hosts with every machine's key. */
  readonly knownHostsFile: string;
  /** The host's address on the machines' network. */
  readonly hostAddress: string;
  /** An address on that network at which nothing answers. */
  readonly vacantAddress: string;
  readonly profile: readonly Trait[];
  readonly login: Login;
  readonly networks: Networks;
  readonly jumpHost: Machine | undefined;
  /** Put before a command, these words run it where the operator works. Without a profile there are none: that is the host. */
  readonly workstation: readonly string[];
  /** Another machine with the image and settings of this one. It is off, and is not among `machines`. */
  addSpare(like: Machine): Machine;
  /** Removes everything: machines, disks, storage, links, cgroups. Blocks for some 0.1 s. */
  down(): Promise<void>;
}

export interface RigOptions extends UmlOptions {
  /** Letters, digits, hyphens; two rigs of different names run side by side. */
  readonly name: string;
  /** How many machines: m1, m2, ... at most 30. */
  readonly machines: number;
  /** First three octets of the subnet; chosen free when absent. */
  readonly subnet?: string;
  /** Directories or files of the host that the machines see. */
  readonly binds?: readonly { readonly from: string; readonly to: string; readonly isReadOnly: boolean }[];
  /** What each machine's boot clock (CLOCK_BOOTTIME, /proc/uptime) shows more than the host's, in seconds; m1 first. */
  readonly bootClockOffsetsS?: readonly number[];
  /**
   * Whose kernel each machine runs on, m1 first: the host's, unless said otherwise. Those with a kernel of their own boot in
   * some 20 s, and see neither `binds` nor the shared storage.
   */
  readonly kernels?: readonly Kernel[];
  /** Settings of the machines on Debian's kernel, m1 first. */
  readonly qemu?: readonly QemuOptions[];
  /** Further arguments of systemd-nspawn, m1 first. */
  readonly nspawnArguments?: readonly (readonly string[])[];
  /** The size of each machine's root disk, which is sparse. */
  readonly diskGb?: number;
  /** The machines use cgroup v2, also on a host that still mounts v1. */
  readonly hasCgroupV2?: boolean;
  /** Debian's release on each machine, m1 first and then in turn. */
  readonly releases?: readonly Release[];
  /** Debian packages that the machines have beside the usual ones; a base image of its own is built for them, once. */
  readonly packages?: readonly string[];
  /** The machines' traits; `FLOTILLA_RIG_PROFILE` names them when absent. */
  readonly profile?: readonly Trait[];
  /** Makes the rig but leaves its machines off. */
  readonly isOff?: boolean;
  /** The rig outlives this process, until somebody takes it down by name. */
  readonly isKept?: boolean;
  readonly say?: (line: string) => void;
}

/** What of a rig is written down, so that another process can find it. */
interface Plan {
  readonly number: number;
  readonly subnet: string;
  readonly options: Omit<RigOptions, "say"> & Required<Pick<RigOptions, "releases" | "profile">>;
}

const allPackages = ({ packages = [], profile, kernels }: Plan["options"], index: number): string[] => [
  ...(kernels?.[index] === "debian" ? qemuPackages : []),
  // Also on the other machines, so that the rig needs only one image.
  ...(kernels?.includes("own") ? umlPackages : []),
  ...packages,
  ...packagesOf(profile),
];

const releaseOf = ({ releases }: Plan["options"], index: number): Release =>
  releases[index % releases.length] as Release;

/** What the machine with this index begins with. */
const imageOf = (options: Plan["options"], index: number): string =>
  baseImage(releaseOf(options, index), allPackages(options, index));

const jumpHostImage = ({ releases }: Plan["options"]): string => baseImage(releases[0] as Release);

/** Holds a machine's address once it has been changed. */
export const addressFileOf = (directory: string): string => `${directory}/address`;

const MOST_MACHINES = 30;
const DEFAULT_DISK_GB = 64;
const mountNfs = fileURLToPath(new URL("./mount.nfs.sh", import.meta.url));

/** The rigs that this process takes down when it ends. */
const owned = new Set<string>();
let isWatching = false;

/** From now on this process takes the rig down however it ends, SIGKILL apart. */
function own(rig: string): void {
  owned.add(rig);
  if (isWatching) return;

  isWatching = true;
  process.on("exit", () => {
    for (const name of owned) removeRig(name);
  });

  for (const [name, number] of [
    ["SIGINT", 2],
    ["SIGTERM", 15],
    ["SIGHUP", 1],
  ] as const) {
    process.on(name, () => process.exit(128 + number));
  }
}

/** Leaves the rig to whoever takes it down by name. */
function disown(rig: string): void {
  rmSync(`${rigDirectory(rig)}/owner.pid`);
  owned.delete(rig);
}

export const everyMachine = ({ machines, jumpHost }: Pick<Rig, "machines" | "jumpHost">): Machine[] =>
  jumpHost ? [...machines, jumpHost] : [...machines];

async function applyProfile(rig: Rig, { number, options }: Plan): Promise<void> {
  const common = { profile: rig.profile, networks: rig.networks, machines: options.machines };
  createWorkstation({ ...common, directory: rig.directory, number });

  for (const [index, { directory }] of rig.machines.entries()) {
    await applyTraits({ ...common, directory, image: imageOf(options, index), hostNumber: 11 + index });
  }

  if (rig.jumpHost === undefined) return;

  await applyTraits({
    ...{ ...common, profile: traitsOfJumpHost(rig.profile), directory: rig.jumpHost.directory },
    ...{ image: jumpHostImage(options), hostNumber: JUMP_HOST_NUMBER },
  });
}

/** The rig as planned, its machines on or off. */
function assemble(plan: Plan): Rig {
  const { number, subnet, options } = plan;
  const directory = rigDirectory(options.name);
  const storage = openStorage(directory);
  const keyFile = `${directory}/id_ed25519`;
  const knownHostsFile = `${directory}/known_hosts`;

  const binds = [
    { from: storage.directory, to: storage.mountPoint, isReadOnly: false },
    // Any machine can be a member of the cluster: it runs the host's Node.
    { from: realpathSync(process.execPath), to: "/usr/local/bin/node", isReadOnly: true },
    { from: mountNfs, to: "/usr/sbin/mount.nfs", isReadOnly: true },
    ...(options.binds ?? []),
  ];

  const bindArguments = binds.map(
    ({ from, to, isReadOnly }) => `--bind${isReadOnly ? "-ro" : ""}=${from}:${to}`,
  );

  const { profile } = options;
  const networks = networksOf(profile, number, subnet);
  const prefix = networks.privatePrefix;

  /** The jump host precedes m1. */
  const machineAt = (index: number, position = index): Machine => {
    const slot = `m${position + 1}`;
    const name = index < 0 ? "jump" : slot;
    const machineDirectory = `${directory}/${slot}`;
    const addressFile = addressFileOf(machineDirectory);

    const currentAddress = () =>
      existsSync(addressFile) ? readFileSync(addressFile, "utf8") : `${prefix}${11 + position}`;

    const address = currentAddress();

    const identity = prepareDisk({
      ...{ directory: machineDirectory, rig: options.name, name, prefix, address },
      publicKeyFile: `${keyFile}.pub`,
      sizeGb: options.diskGb ?? DEFAULT_DISK_GB,
    });

    const common = { directory: machineDirectory, fullName: `fl${number}${slot}`, name };
    const guest = { ...common, address, keyFile, knownHostsFile };
    const chassis = {
      own: () => umlChassis({ ...guest, hasNode: options.hasNode }),
      debian: () => qemuChassis({ ...guest, ...options.qemu?.[index] }),
      host: () =>
        nspawnChassis({
          ...common,
          baseImage: index < 0 ? jumpHostImage(options) : imageOf(options, index),
          nspawnArguments: [...bindArguments, ...(options.nspawnArguments?.[index] ?? [])],
          bootClockOffsetS: options.bootClockOffsetsS?.[index],
          hasCgroupV2: options.hasCgroupV2 === true,
        }),
    }[options.kernels?.[index] ?? "host"]();

    return machineIn(chassis, number, currentAddress, identity, profile.length > 0);
  };

  const machines = Array.from({ length: options.machines }, (_, index) => machineAt(index));
  const jumpHost = profile.includes("jump") ? machineAt(-1) : undefined;
  const login = loginOf(profile);

  const knownHost = ({ name, address, hostKey }: Machine) => {
    const hosts = new Set([address, address.replace(prefix, networks.publicPrefix)]);
    if (profile.includes("names")) hosts.add(publicNameOf(name)).add(privateNameOf(name));
    return `${[...hosts].map((host) => (login.port === 22 ? host : `[${host}]:${login.port}`))} ${hostKey}\n`;
  };

  writeFileSync(knownHostsFile, everyMachine({ machines, jumpHost }).map(knownHost).join(""));
  return {
    ...{ name: options.name, directory, machines, storage, keyFile, knownHostsFile },
    ...{ profile, login, networks, jumpHost },
    workstation: profile.length === 0 ? [] : workstationPrefix(directory, number),
    hostAddress: `${prefix}1`,
    vacantAddress: `${prefix}254`,
    addSpare: (like) => {
      let position = MOST_MACHINES;
      while (existsSync(`${directory}/m${position + 1}`)) position++;

      const index = machines.findIndex(({ name }) => name === like.name);
      const spare = machineAt(index, position);
      spare.heal();
      return spare;
    },
    down: async () => {
      removeRig(options.name);
      owned.delete(options.name);
    },
  };
}

/** The rig of this name that another process made and keeps. */
export function findRig(name: string): Rig | undefined {
  const planFile = `${rigDirectory(name)}/rig.json`;
  return existsSync(planFile) ? assemble(JSON.parse(readFileSync(planFile, "utf8")) as Plan) : undefined;
}

/** The rigs that this process has opened and not yet taken down. */
export const ownedRigs = (): Rig[] => [...owned].flatMap((name) => findRig(name) ?? []);

/** Cuts the power of all machines, and gives them new root disks. They stay off, and keep their addresses, IDs and host keys. */
export async function reinstallMachines({ name, directory, machines }: Rig): Promise<void> {
  await vanishTogether(machines);
  for (const machine of machines) {
    removeRootDisk(machine.directory);
    for (const link of ["upper", "work"]) unlinkSync(`${machine.directory}/${link}`);
    rmSync(rootImageOf(machine.directory));
  }

  const plan: Plan = JSON.parse(readFileSync(`${directory}/rig.json`, "utf8"));
  if (plan.options.profile.length > 0) {
    throw new Error(`rig ${name} has a profile, which cannot be applied again`);
  }

  assemble(plan);
}

/**
 * Makes a rig and boots its machines until sshd answers on all of them. What an earlier rig of that name left is removed first.
 * The rig is taken down when this process ends, by a signal too.
 */
export async function openRig(options: RigOptions): Promise<Rig> {
  const { say = () => {}, ...others } = options;
  const profile = options.profile ?? profileAsked();
  const kept = {
    releases: releasesAsked(needsDebian13(profile) ? "trixie" : undefined),
    ...others,
    profile,
  };

  const { name, machines } = options;
  if (!/^[a-z0-9][a-z0-9-]*$/i.test(name)) {
    throw new Error(`rig name ${JSON.stringify(name)}: letters, digits, hyphens`);
  }

  if (machines < 1 || machines > MOST_MACHINES) {
    throw new Error(`${machines} machines: 1 to ${MOST_MACHINES} can be had`);
  }

  const reason = rigAvailable();
  if (reason !== undefined) throw new Error(`no rig here: ${reason}`);

  const owner = ownerOf(name);
  if (owner !== undefined) throw new Error(`rig ${name} is in use by process ${owner}`);

  removeRig(name);
  removeAbandonedRigs();
  own(name);

  try {
    const directory = rigDirectory(name);
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    writePidFile(`${directory}/owner.pid`, process.pid);

    for (let index = 0; index < machines; index++) {
      await buildBase(say, releaseOf(kept, index), allPackages(kept, index));
    }

    if (options.kernels?.includes("own")) await prepareUml(say);
    const number = claimNumber(name, options.subnet);
    const subnet = options.subnet ?? subnetOf(number);
    writeFileSync(`${directory}/rig.json`, JSON.stringify({ number, subnet, options: kept } satisfies Plan));
    ensureKey(`${directory}/id_ed25519`, "rig");
    createBridges(number, subnet);

    const rig = assemble({ number, subnet, options: kept });
    if (profile.length > 0) await applyProfile(rig, { number, subnet, options: kept });
    for (const machine of everyMachine(rig)) machine.heal();
    if (profile.includes("latency")) for (const { link } of rig.machines) link.shape({ roundTripMs: 30 });

    const withKernels = rig.machines.filter(({ kernel }) => kernel !== "host");
    if (withKernels.length > 0) say("making the disks of the machines with kernels of their own");

    await Promise.all(
      withKernels.map((machine) =>
        (machine.kernel === "own" ? makeUmlDisk : makeQemuDisk)({
          ...machine,
          hasNode: options.hasNode,
          baseImage: imageOf(kept, rig.machines.indexOf(machine)),
        }),
      ),
    );

    if (options.isOff !== true) await Promise.all(everyMachine(rig).map((machine) => machine.boot()));
    if (options.isKept === true) disown(name);
    return rig;
  } catch (error) {
    removeRig(name);
    owned.delete(name);
    throw error;
  }
}
