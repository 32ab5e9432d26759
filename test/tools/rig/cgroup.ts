import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  writeFileSync,
} from "node:fs";
import { setPriority } from "node:os";
import { waitSync } from "./process.ts";

// nspawn --keep-unit puts its payload below the caller's cgroup: without cgroups of their own, in every hierarchy
// of the host, machines would share payload/system.slice/X.service, and a stop would wait for another machine.

const ROOT = "/sys/fs/cgroup";
const isUnified = existsSync(`${ROOT}/cgroup.controllers`);

/** Where the v2 tree is: hybrid hosts have it beside the v1 controllers. Freezing and killing go through it. */
const v2Root = isUnified ? ROOT : `${ROOT}/unified`;

/** The cgroups of one machine, one in each hierarchy of the host, the v2 one first. */
export function cgroupsOf(machine: string): string[] {
  if (isUnified) return [`${ROOT}/${machine}`];

  const hierarchies = readdirSync(ROOT, { withFileTypes: true })
    // cpuset of v1 takes no process before its cpus are set; links (cpu -> cpu,cpuacct) are the same hierarchy again.
    .filter((entry) => entry.isDirectory() && entry.name !== "cpuset" && entry.name !== "unified")
    .map((entry) => `${ROOT}/${entry.name}`);
  return [v2Root, ...hierarchies].map((root) => `${root}/${machine}`);
}

/** Why this host's cgroups will not do, or undefined. */
export function cgroupProblem(): string | undefined {
  if (!existsSync(`${v2Root}/cgroup.procs`)) return `no cgroup v2 tree at ${ROOT} or ${ROOT}/unified`;

  try {
    accessSync(v2Root, constants.W_OK);
    return undefined;
  } catch {
    return `${v2Root} is not writable`;
  }
}

/** SIGKILL for every process of the machine at once, frozen ones too: the supply of power is cut. */
export function killCgroup(machine: string): void {
  const kill = `${v2Root}/${machine}/cgroup.kill`;
  if (existsSync(kill)) writeFileSync(kill, "1");
}

/** No process of the machine returns from the kernel after this. It does not wait for those that are blocked there. */
export function haltCgroup(machine: string): void {
  const freeze = `${v2Root}/${machine}/cgroup.freeze`;
  if (existsSync(freeze)) writeFileSync(freeze, "1");
}

/** Gives the machine of this process the processors before the rest of the host, as if they were its own; and this process before it, which judges. */
export function preferMachine(pid: number): void {
  setPriority(-20);
  const cgroups = readFileSync(`/proc/${pid}/cgroup`, "utf8");
  const [, machine] = /^\d+:(?:cpu(?:,cpuacct)?)?:\/([^/\n]+)/m.exec(cgroups) ?? [];

  const [file, most] = isUnified
    ? [`${ROOT}/${machine}/cpu.weight`, 10_000]
    : [`${ROOT}/cpu/${machine}/cpu.shares`, 32_768];
  if (existsSync(file)) writeFileSync(file, String(most));
}

/** Limits the whole machine to this share of a core, until its next boot. `undefined` lifts the limit. */
export function limitCpu(machine: string, cores: number | undefined): void {
  // The kernel's default period is 100 ms.
  const quotaUs = cores && Math.round(cores * 100_000);
  const [file, unlimited] = isUnified
    ? [`${ROOT}/${machine}/cpu.max`, "max"]
    : [`${ROOT}/cpu/${machine}/cpu.cfs_quota_us`, -1];

  // A machine that is rebooting has no cgroup, and so no limit to lift.
  if (quotaUs || existsSync(file)) writeFileSync(file, String(quotaUs ?? unlimited));
}

function machineOfProcess(pid: number | undefined): string {
  const [, machine] = /^0::\/([^/\n]+)/m.exec(readFileSync(`/proc/${pid}/cgroup`, "utf8")) ?? [];
  return machine;
}

/** The processor time that the machine of this process has used, in milliseconds; or one cgroup of it, such as `user.slice`. */
export function cpuMsOfMachine(pid: number | undefined, cgroup?: string): number {
  const directory = `${v2Root}/${machineOfProcess(pid)}${cgroup === undefined ? "" : `/payload/${cgroup}`}`;
  return Number(/^usage_usec (\d+)/.exec(readFileSync(`${directory}/cpu.stat`, "utf8"))?.[1]) / 1000;
}

/** The processes in and below a cgroup of the machine of this process, by their IDs on the host. */
export function processesOfMachine(pid: number | undefined, cgroup: string): number[] {
  const directory = `${v2Root}/${machineOfProcess(pid)}/payload/${cgroup}`;
  return readdirSync(directory, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith("cgroup.procs"))
    .flatMap((path) => readFileSync(`${directory}/${path}`, "utf8").match(/\d+/g) ?? [])
    .map(Number);
}

/** Limits the whole machine of this process to so many bytes of memory, until its next boot. */
export function limitMemoryOfMachine(pid: number | undefined, bytes: number): void {
  const machine = machineOfProcess(pid);
  const file = isUnified
    ? `${ROOT}/${machine}/memory.max`
    : `${ROOT}/memory/${machine}/memory.limit_in_bytes`;
  writeFileSync(file, String(bytes));
}

/** The anonymous and shared memory of the machine of this process, which the kernel cannot reclaim without swap. */
export function unreclaimableBytesOfMachine(pid: number | undefined): number {
  const [root, fields] = isUnified
    ? [ROOT, /^(?:anon|shmem) (\d+)$/gm]
    : [`${ROOT}/memory`, /^total_(?:rss|shmem) (\d+)$/gm];
  const statistics = readFileSync(`${root}/${machineOfProcess(pid)}/memory.stat`, "utf8");

  return [...statistics.matchAll(fields)].reduce((sum, [, bytes]) => sum + Number(bytes), 0);
}

/** Stops or resumes every process of the machine, as a hung host or a paused virtual machine does; waits until it took effect. */
export function setFrozen(machine: string, isFrozen: boolean): void {
  const wanted = isFrozen ? "1" : "0";
  writeFileSync(`${v2Root}/${machine}/cgroup.freeze`, wanted);

  const events = `${v2Root}/${machine}/cgroup.events`;
  const isDone = () => readFileSync(events, "utf8").includes(`frozen ${wanted}`);
  if (!waitSync(2_000, isDone)) {
    throw new Error(`${machine}: still not ${isFrozen ? "frozen" : "thawed"} after 2 s`);
  }
}

/**
 * From here on a unit of the machine gets no more than so many bytes of memory besides what it has. A host with the v1 controllers
 * has none for memory in its machines, so that their systemd cannot do it.
 */
export function limitMemory(machine: string, unit: string, bytes: number): void {
  // Instances and exclusive units are in slices of their own.
  const [cgroup] = findCgroups(`${v2Root}/${machine}/payload`, unit);
  if (cgroup === undefined) throw new Error(`${unit} does not run on ${machine}`);

  if (isUnified) {
    writeFileSync(`${cgroup}/memory.max`, String(bytes));
    return;
  }

  const limited = `${ROOT}/memory/${machine}/limited-${unit}`;
  mkdirSync(limited, { recursive: true });
  writeFileSync(`${limited}/memory.limit_in_bytes`, String(bytes));

  const processes = readFileSync(`${cgroup}/cgroup.procs`, "utf8");
  for (const pid of processes.trim().split("\n")) writeFileSync(`${limited}/cgroup.procs`, pid);
}

const findCgroups = (slice: string, unit: string): string[] =>
  readdirSync(slice).flatMap((name) =>
    name === unit
      ? [`${slice}/${name}`]
      : name.endsWith(".slice")
        ? findCgroups(`${slice}/${name}`, unit)
        : [],
  );

function removeTree(directory: string): void {
  for (const entry of readdirSync(directory, { withFileTypes: true })) {
    if (entry.isDirectory()) removeTree(`${directory}/${entry.name}`);
  }

  rmdirSync(directory);
}

/** Removes what is left of the machine's cgroups; their processes must be dead, which the kernel notices a little late. */
export function removeCgroups(machine: string): void {
  for (const cgroup of cgroupsOf(machine)) {
    const isRemoved = () => {
      try {
        if (existsSync(cgroup)) removeTree(cgroup);
      } catch {
        return false;
      }

      return true;
    };

    if (!waitSync(3_000, isRemoved)) throw new Error(`${cgroup} cannot be removed: it still has processes`);
  }
}

/** Names of the machines' cgroups that start with `prefix`, in any hierarchy. */
export function cgroupsStartingWith(prefix: string): string[] {
  const roots = cgroupsOf("x").map((path) => path.slice(0, -2));
  const names = roots.filter((root) => existsSync(root)).flatMap((root) => readdirSync(root));
  return [...new Set(names.filter((name) => name.startsWith(prefix)))];
}
