import type { Machine } from "../rig/rig.ts";

/** Writers on machines that stay: how long the volume itself makes everybody wait when one of its machines is lost. */
export interface Probes {
  /** The longest that any of them waited for one write, in seconds. */
  stop(): Promise<number>;
}

const WRITE = `mkdir -p /run/probe && mount -t glusterfs localhost:/mysql /run/probe
while echo x >>/run/probe/probe && sync /run/probe/probe; do date +%s%3N; sleep 0.05; done >/run/probe.log`;

/** Each writes to a mount of its own, again and again, and notes when it is done. */
export async function startProbes(machines: readonly Machine[]): Promise<Probes> {
  for (const machine of machines) {
    await machine.exec("systemd-run", "--quiet", "--unit=probe", "--collect", "bash", "-c", WRITE);
  }

  return {
    stop: async () => {
      const waits = await Promise.all(machines.map(longestWait));
      return Math.max(...waits) / 1000;
    },
  };
}

async function longestWait(machine: Machine): Promise<number> {
  const log = await machine.exec("bash", "-c", "systemctl stop probe; umount /run/probe; cat /run/probe.log");
  const times = log.trim().split("\n").map(Number);
  if (times.length < 20) throw new Error(`the writer on ${machine.name} has hardly written:\n${log}`);

  return Math.max(...times.map((time, i) => time - (times[i - 1] ?? time)));
}
