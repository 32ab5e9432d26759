import { readFileSync } from "node:fs";
import { processesOfMachine } from "../rig/cgroup.ts";
import { initPid } from "../rig/power.ts";
import type { Machine } from "../rig/rig.ts";

/** Resident memory of flotillad, now (`VmRSS`) or at its most (`VmHWM`), in MB. */
export async function memory(machine: Machine, field: "VmRSS" | "VmHWM"): Promise<number> {
  const pid = (await machine.exec("systemctl", "show", "--property=MainPID", "--value", "flotillad")).trim();
  const status = await machine.exec("cat", `/proc/${pid}/status`);
  const kilobytes = new RegExp(`^${field}:\\s+(\\d+) kB$`, "m").exec(status)?.[1];
  return (Number(kilobytes) * 1024) / 1e6;
}

/** The proportional set size (PSS) of the processes in a cgroup of the machine, in MB. */
export function proportionalMemory({ directory }: Machine, cgroup: string): number {
  const kilobytes = processesOfMachine(initPid(directory), cgroup).map(proportionalKilobytes);
  return (kilobytes.reduce((sum, each) => sum + each, 0) * 1024) / 1e6;
}

function proportionalKilobytes(pid: number): number {
  try {
    return Number(/^Pss:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, "utf8"))?.[1] ?? 0);
  } catch (error) {
    // The process has ended since it was listed.
    if (["ENOENT", "ESRCH"].includes((error as NodeJS.ErrnoException).code ?? "")) {
      return 0;
    }

    throw error;
  }
}
