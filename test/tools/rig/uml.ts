import { execFile, spawn } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { fileURLToPath } from "node:url";
import { cgroupsOf } from "./cgroup.ts";
import { tryCommand } from "./command.ts";
import { buildTestingUml, testingUmlRoot } from "./image.ts";
import { installPackages } from "./install.ts";
import type { Chassis } from "./machine.ts";
import { portOf } from "./network.ts";
import { rootImageOf } from "./root-disk.ts";

// Machines with a kernel of their own: user-mode-linux, a Linux kernel that is a process of the host. It has what the host's
// kernel may lack (an NFS client, DRBD), and loses what it had not written when it is killed.

/** The Debian package that loads its modules: for `packages` of a rig that has such machines. */
export const umlPackages = ["kmod"] as const;

export interface UmlOptions {
  /** The guests get the host's Node, and the memory for a member. */
  readonly hasNode?: boolean | undefined;
}

/** The kernel is that of Debian's testing release: 6.1 starts processes half as fast, and panics on processors with AMX. */
export async function prepareUml(say: (line: string) => void): Promise<void> {
  await installPackages(say, [{ name: "patchelf", provides: "patchelf" }]);
  await buildTestingUml();
}

/** XFS needs 300 MB. */
const DATA_DISK_BYTES = 320 * 2 ** 20;

/** This only ends a command that hangs. Writing 1 GB to a volume that must grow takes more than a minute. */
const EXEC_LIMIT_MS = 180_000;

const supervise = fileURLToPath(new URL("./supervise-uml.sh", import.meta.url));

/**
 * Its address, which networkd would not give to a link that no udev has announced; and a directory of the host, seen as
 * /run/rig without the network, that says which boot it is in.
 */
const rigService = (address: string): string => `[Unit]
Description=What the rig does in a machine with a kernel of its own
Before=ssh.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -ec 'ip addr add ${address}/24 dev vec0; ip link set vec0 up; \\
  mkdir -p /run/rig; mount -t hostfs none /run/rig; cat /proc/sys/kernel/random/boot_id >/run/rig/boot_id'
[Install]
WantedBy=multi-user.target
`;

// Where it is slow: a journal on its disk, and what no test asks of it.
const JOURNAL = "[Journal]\nStorage=volatile\n";

/** Else each connection starts a session and a user's systemd, which takes seconds. */
const SSHD = "UsePAM no\n";

const MASKED = [
  ...["getty@tty1.service", "e2scrub_reap.service", "apt-daily.timer", "apt-daily-upgrade.timer"],
  ...["systemd-networkd.service", "systemd-networkd.socket", "systemd-logind.service"],
  ...["configfs", "dm_mod", "drm", "efi_pstore", "fuse"].map((module) => `modprobe@${module}.service`),
  ...["systemd-network-generator.service", "systemd-journal-flush.service", "dev-mqueue.mount"],
];

/** Each generator is a process at every reload. */
const MASKED_GENERATORS = [
  ...["cryptsetup", "debug", "getty", "gpt-auto", "hibernate-resume", "integritysetup", "rc-local"],
  ...["run", "ssh", "system-update", "tpm2", "veritysetup"],
];

// The rest of its disk is that of any machine. In a mount namespace of its own, so that nothing is left mounted.
const MAKE_DISK = `
base=$1 dir=$2 modules=$3
mount -t overlay rig -o "lowerdir=$base,upperdir=$dir/upper,workdir=$dir/work" "$dir/root"
mkdir -p "$dir/root/usr/lib/modules"
mount --bind "$modules" "$dir/root/usr/lib/modules"
mke2fs -q -t ext4 -m 0 -J size=64 -E root_owner=0:0,lazy_journal_init=1 -F -d "$dir/root" "$dir/disk.new"
mv "$dir/disk.new" "$dir/disk"`;

/** Gives the machine its disk, an image with ext4, and a second, empty one (/dev/ubdb), unless it has them; takes about 5 s. */
export async function makeUmlDisk(
  o: UmlOptions & {
    readonly directory: string;
    readonly address: string;
    readonly baseImage: string;
  },
): Promise<void> {
  const { directory, address, baseImage } = o;
  if (existsSync(`${directory}/disk`)) return;

  const system = `${directory}/upper/etc/systemd`;
  for (const part of [
    "systemd/journald.conf.d",
    "systemd/system/multi-user.target.wants",
    "systemd/system-generators",
    "ssh/sshd_config.d",
  ]) {
    mkdirSync(`${directory}/upper/etc/${part}`, { recursive: true });
  }

  mkdirSync(`${directory}/seen`, { recursive: true });
  if (o.hasNode) cpSync(process.execPath, `${directory}/upper/usr/local/bin/node`);
  writeFileSync(`${system}/journald.conf.d/rig.conf`, JOURNAL);
  writeFileSync(`${system}/system/rig.service`, rigService(address));
  writeFileSync(`${directory}/upper/etc/ssh/sshd_config.d/uml.conf`, SSHD);
  symlinkSync("../rig.service", `${system}/system/multi-user.target.wants/rig.service`);
  for (const unit of MASKED) symlinkSync("/dev/null", `${system}/system/${unit}`);

  for (const name of MASKED_GENERATORS) {
    symlinkSync("/dev/null", `${system}/system-generators/systemd-${name}-generator`);
  }

  for (const [disk, bytes] of [
    ["disk.new", statSync(rootImageOf(directory)).size],
    ["data", DATA_DISK_BYTES],
  ] as const) {
    writeFileSync(`${directory}/${disk}`, "");
    truncateSync(`${directory}/${disk}`, bytes);
  }

  const modules = `${testingUmlRoot}/usr/lib/uml/modules`;
  const make = ["--mount", "bash", "-ec", MAKE_DISK, "make", baseImage, directory, modules];
  await new Promise<void>((resolve, reject) => {
    const child = spawn("unshare", make, { stdio: ["ignore", "ignore", "pipe"] });
    let errors = "";
    child.stderr.on("data", (chunk) => (errors += chunk));
    child.on("error", reject);

    child.on("close", (status) =>
      status === 0 ? resolve() : reject(new Error(`no disk for ${directory}: ${errors.trim()}`)),
    );
  });
}

const quote = (word: string): string => `'${word.replaceAll("'", "'\\''")}'`;

/** A machine with a kernel of its own, reached by SSH at `address` as root. */
export function umlChassis(
  o: UmlOptions & {
    readonly directory: string;
    readonly fullName: string;
    readonly name: string;
    readonly address: string;
    readonly keyFile: string;
    readonly knownHostsFile: string;
  },
): Chassis {
  const { directory, fullName, name, address } = o;
  const [, , third, fourth] = address.split(".").map((part) => Number(part).toString(16).padStart(2, "0"));

  // A card that stays the same: peers remember it across a power cycle.
  const card = `vec0:transport=tap,ifname=${portOf(fullName)},depth=128,gro=1,mac=02:f1:00:00:${third}:${fourth}`;
  const options = [
    ...["-i", o.keyFile, "-o", `UserKnownHostsFile=${o.knownHostsFile}`, "-o", "BatchMode=yes"],
    ...["-o", "ConnectTimeout=45", "-o", "ServerAliveInterval=10", "-o", "LogLevel=ERROR"],
  ];

  const ssh = (argv: readonly string[]) => [...options, `root@${address}`, argv.map(quote).join(" ")];

  const ownNetworkOnly = (): never => {
    throw new Error(`${name} has a kernel of its own: the host cannot change its neighbours`);
  };

  const chassis: Chassis = {
    ...{ kernel: "own", directory, fullName, name },
    supervisor: [
      ...["bash", supervise, directory, portOf(fullName), cgroupsOf(fullName).join(" ")],
      ...["taskset", "--cpu-list", processorFor(address)],
      ...[
        `${testingUmlRoot}/usr/bin/linux.uml`,
        "seccomp=on",
        `umid=${fullName}`,
        `uml_dir=${directory}/`,
        `mem=${o.hasNode ? "1G" : "512M"}`,
        `hostfs=${directory}/seen`,
      ],
      ...[`ubda=${directory}/disk`, `ubdb=${directory}/data`, "root=/dev/ubda", "rw", card, "net.ifnames=0"],
      ...["con0=null,fd:1", "con=null", "ssl=null", "loglevel=5", "systemd.show_status=0", "noreboot"],
      // user-mode-linux 7.2 corrupts its page tables when a process that has an io_uring forks, as Node does.
      "sysctl.kernel.io_uring_disabled=2",
    ],
    bootId: () => {
      if (!existsSync(`${directory}/seen/boot_id`)) return undefined;
      return readFileSync(`${directory}/seen/boot_id`, "utf8").trim() || undefined;
    },
    exec: (argv) =>
      new Promise((resolve, reject) => {
        const limits = { timeout: EXEC_LIMIT_MS, maxBuffer: 64 << 20 };
        execFile("ssh", ssh(argv), limits, (error, stdout, stderr) => {
          if (error === null) return resolve(stdout);

          const end = error.killed ? `not finished after ${EXEC_LIMIT_MS / 1000} s` : `exit ${error.code}`;
          reject(new Error(`${argv.join(" ")}: ${end}: ${(stderr || stdout).trim()}`));
        });
      }),
    shutDown: async (how) => {
      const { status, stderr } = tryCommand("ssh", ssh(["systemctl", "--no-block", how]));
      if (status !== 0) throw new Error(`${name}: systemctl ${how}: ${stderr.trim()}`);
    },
    loseWay: ownNetworkOnly,
    findWays: () => {},
  };

  return chassis;
}

/**
 * Every system call of a guest switches between two host processes. If both run on the same processor, the switch does not
 * have to wake another processor, which is expensive on a virtual host.
 */
function processorFor(address: string): string {
  const ranges = /^Cpus_allowed_list:\s*(.*)$/m.exec(readFileSync("/proc/self/status", "utf8"))![1]!;
  const allowed = ranges.split(",").flatMap((range) => {
    const [first = 0, last = first] = range.split("-").map(Number);
    return Array.from({ length: last - first + 1 }, (_, offset) => first + offset);
  });

  return String(allowed[Number(address.split(".").at(-1)) % allowed.length]);
}
