import { existsSync, readFileSync } from "node:fs";
import type { Machine } from "../rig/rig.ts";

// Who writes, as each machine with a kernel of its own sees it, told to the host without the network. All take the time of day
// from the host.

/** Where the stand-in for docker has what it runs. */
const cgroups = ["/sys/fs/cgroup", "/sys/fs/cgroup/flotilla.slice"].map((at) => `${at}/standin-app-redis`);

/** A line every 0.1 s that it is there: time, boot, pid. A file that is closed is with the host at once, and survives a power cut. */
export const WITNESS = `'read -r boot </proc/sys/kernel/random/boot_id; exec 3<> <(:); while :; do \
for box in ${cgroups.join(" ")}; do pid=; { read -r pid <$$box/cgroup.procs; } 2>/dev/null; \
[ -z "$$pid" ] || echo "$$EPOCHREALTIME $$boot $$pid" >>/run/rig/writers; done; read -r -t 0.1 -u 3; done'`;

/** A process of redis: from when to when it was seen, in seconds since the epoch. */
export interface Observation {
  readonly who: string;
  readonly fromS: number;
  readonly untilS: number;
}

export function readSights({ name, directory }: Machine): Observation[] {
  const file = `${directory}/seen/writers`;
  const sights = new Map<string, Observation>();
  for (const line of existsSync(file) ? readFileSync(file, "utf8").trim().split("\n") : []) {
    const [time, boot, pid] = line.split(" ");
    const who = `${name} boot ${boot?.slice(0, 8)} pid ${pid}`;
    sights.set(who, { who, fromS: sights.get(who)?.fromS ?? Number(time), untilS: Number(time) });
  }

  return [...sights.values()];
}

/** Every pair of them that was there at once. */
export const overlaps = (sights: readonly Observation[]): string[] =>
  sights.flatMap((one, index) =>
    sights
      .slice(index + 1)
      .filter((other) => one.fromS <= other.untilS && other.fromS <= one.untilS)
      .map((other) => `two writers: ${one.who} and ${other.who}`),
  );
