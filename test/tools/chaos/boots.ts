import { readFileSync } from "node:fs";
import type { Rig } from "../rig/rig.ts";

/** How often the machines of the rig have booted, each time under a new boot id: their supervisor writes it down. */
export function boots({ machines }: Rig): number {
  const consoles = machines.map(({ directory }) => readFileSync(`${directory}/console.log`, "latin1"));
  return consoles.reduce((sum, text) => sum + (text.match(/^== boot /gm)?.length ?? 0), 0);
}
