import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { cgroupsOf } from "./cgroup.ts";
import type { Chassis } from "./machine.ts";
import { findWays, loseWay } from "./network.ts";
import { initPid } from "./power.ts";
import { signal } from "./process.ts";

/** systemd's orderly poweroff.target and reboot.target: SIGRTMIN+4 and +5 to PID 1. */
const SIGNALS = { poweroff: 38, reboot: 39 } as const;
const EXEC_LIMIT_MS = 60_000;

const supervise = fileURLToPath(new URL("./supervise.sh", import.meta.url));

/** Runs a program in all namespaces of the process `init`. */
function execIn(init: number, argv: readonly string[]): Promise<string> {
  const environment = [
    "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin",
    "HOME=/root",
    "LANG=C.UTF-8",
  ];

  const args = ["--all", "--root", "--wd", "--target", String(init), "env", "-i", ...environment, ...argv];
  return new Promise((resolve, reject) => {
    const limits = { timeout: EXEC_LIMIT_MS, maxBuffer: 64 << 20 };
    const child = execFile("nsenter", args, limits, (error, stdout, stderr) => {
      clearInterval(resuming);
      if (error === null) {
        resolve(stdout);
      } else {
        reject(
          new Error(`${argv.join(" ")}: exit ${error.code ?? error.signal}: ${(stderr || stdout).trim()}`),
        );
      }
    });

    // A shutdown briefly suspends all processes. nsenter then suspends itself, outside the machine, where nothing would resume it.
    const resuming = setInterval(() => child.kill("SIGCONT"), 1_000);
  });
}

/** A machine that shares the host's kernel. */
export function nspawnChassis(o: {
  readonly directory: string;
  readonly fullName: string;
  readonly name: string;
  /** What its disk begins with. */
  readonly baseImage: string;
  /** Further arguments for systemd-nspawn: what is bound into the machine. */
  readonly nspawnArguments: readonly string[];
  /** Its boot clock shows this much more than the host's, in seconds; undefined: the host's own clock. */
  readonly bootClockOffsetS: number | undefined;
  readonly hasCgroupV2: boolean;
}): Chassis {
  const { directory, fullName, name } = o;
  const clock =
    o.bootClockOffsetS === undefined ? [] : ["unshare", "--time", "--boottime", String(o.bootClockOffsetS)];

  const init = () => {
    const pid = initPid(directory);
    if (pid === undefined) throw new Error(`${name} is off`);
    return pid;
  };

  return {
    ...{ kernel: "host", directory, fullName, name },
    supervisor: [
      ...["bash", supervise, directory, o.baseImage, cgroupsOf(fullName).join(" ")],
      ...["unshare", "--mount", "--propagation", "slave", ...clock],
      ...(o.hasCgroupV2 ? ["env", "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1"] : []),
      ...["systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--console=pipe", "--link-journal=no"],
      ...["--resolv-conf=off", "--timezone=off", `--directory=${directory}/root`],
      ...[`--machine=${fullName}`, `--hostname=${name}`, ...o.nspawnArguments],
    ],
    bootId: () => {
      const pid = initPid(directory);
      try {
        return readFileSync(`/proc/${pid}/root/proc/sys/kernel/random/boot_id`, "utf8").trim();
      } catch {
        return undefined;
      }
    },
    exec: (argv) => execIn(init(), argv),
    shutDown: async (how) => signal(init(), SIGNALS[how]),
    loseWay: (address) => loseWay(init(), address),
    findWays: () => {
      const pid = initPid(directory);
      if (pid !== undefined) findWays(pid);
    },
  };
}
