import type { Machine } from "../rig/rig.ts";

/** Resident memory of flotillad, now (`VmRSS`) or at its most (`VmHWM`), in MB. */
export async function memory(machine: Machine, field: "VmRSS" | "VmHWM"): Promise<number> {
  const pid = (await machine.exec("systemctl", "show", "--property=MainPID", "--value", "flotillad")).trim();
  const status = await machine.exec("cat", `/proc/${pid}/status`);
  const kilobytes = new RegExp(`^${field}:\\s+(\\d+) kB$`, "m").exec(status)?.[1];
  return (Number(kilobytes) * 1024) / 1e6;
}
