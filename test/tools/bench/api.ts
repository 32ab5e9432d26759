import * as http from "node:http";
import { systemClock } from "../../../src/util/clock.ts";
import type { Machine } from "../rig/machine.ts";
import type { Bench } from "./bench.ts";
import { apiSocketOf, destroy, writeUnit } from "./site.ts";

const CONNECTIONS = 16;
const SECONDS = 8;
/** Of Linux's clock in /proc/PID/stat. */
const TICKS_PER_SECOND = 100;
const names = Array.from({ length: 100 }, (_, i) => `bench-api@${i + 1}.service`);

/**
 * Reads of the API while a hundred units are being started, on the leader's unix socket. What else this host does changes
 * reads a second; reads for each second of the daemon's CPU time are what one core of its own would give.
 */
export const apiReads: Bench = {
  runs: 1,
  needsMachines: true,
  measure: async ({ runs, report, say, cluster: open }) => {
    const cluster = await open();
    const file = writeUnit(cluster, "bench-api@.service", "[Service]\nExecStart=/bin/sleep infinity\n");
    await cluster.expect("submit", file);
    const paths = {
      "fleet's unit": "/fleet/v1/units/bench-api@50.service",
      "one unit": "/v1/units?names=bench-api@50.service",
      "100 units": "/v1/units",
    };
    for (const [what, path] of Object.entries(paths)) {
      const rates: number[] = [];
      const perCpu: number[] = [];
      for (let n = 0; n < runs; n++) {
        const leader = await cluster.leader();
        const cpuBefore = await cpuSeconds(leader);
        const starting = cluster.expect("start", "--no-block", ...names);
        const { count, seconds } = await readFor(SECONDS, apiSocketOf(leader), path);
        await starting;
        rates.push(count / seconds);
        perCpu.push(count / ((await cpuSeconds(leader)) - cpuBefore));
        // Passing a read on costs a member more than answering it.
        if ((await cluster.leader()) !== leader) say(`run ${n + 1} of ${what}: leadership changed meanwhile`);
        await destroy(cluster, names);
      }
      report(`api: ${what}, while 100 start`, "reads/s", rates);
      report(`api: ${what}, of the daemon's CPU`, "reads/s", perCpu);
    }
  },
};

/** Reads one path as fast as the member answers. */
export async function readFor(
  limitS: number,
  socketPath: string,
  path: string,
): Promise<{ count: number; seconds: number }> {
  const agent = new http.Agent({ keepAlive: true, maxSockets: CONNECTIONS });
  const beganMs = systemClock.now();
  let count = 0;
  const readOne = () =>
    new Promise<void>((resolve, reject) => {
      http
        .get({ socketPath, path, agent }, (response) => {
          response.resume().on("end", () => {
            if (response.statusCode === 200) count++;
            resolve();
          });
        })
        .on("error", reject);
    });
  const readOn = async () => {
    while (systemClock.now() - beganMs < limitS * 1000) await readOne();
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, readOn));
  agent.destroy();
  return { count, seconds: (systemClock.now() - beganMs) / 1000 };
}

/** What the member's daemon has used so far. */
async function cpuSeconds(machine: Machine): Promise<number> {
  const pid = (await machine.exec("systemctl", "show", "--value", "-p", "MainPID", "flotillad")).trim();
  const fields = (await machine.exec("cat", `/proc/${pid}/stat`)).split(") ")[1]?.split(" ") ?? [];
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
}
