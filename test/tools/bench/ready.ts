import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { shortestPauseMs } from "../../../src/features/readiness/controller/hooks.ts";
import { createSlicer, surveyFailovers } from "../../../src/features/readiness/controller/survey.ts";
import { type ServedCluster, served } from "../../api/served.ts";
import { flotillactl } from "../rig/cluster.ts";
import type { Bench } from "./bench.ts";
import { type Report, timed } from "./figure.ts";

const run = promisify(execFile);
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024;
const UNITS_PER_REQUEST = 1_000;

/** One letter each, because that makes their addresses. */
const machines = Array.from({ length: 100 }, (_, i) => `m${String.fromCharCode(100 + i)}`);

async function clusterOf(machineCount: number, unitCount: number): Promise<ServedCluster> {
  const cluster = await served(machines.slice(0, machineCount));

  const service = (i: number) =>
    `[Service]\nExecStart=/bin/web\n[X-Flotilla]\nExclusive=${i % 4 === 0 ? "yes" : "no"}\n`;

  const units = Array.from({ length: unitCount }, (_, i) => [`web@${i}.service`, service(i)]);
  while (units.length > 0) await cluster.start(Object.fromEntries(units.splice(0, UNITS_PER_REQUEST)));
  return cluster;
}

/** `flotillactl ready` for 100 machines with 3,000 units. The leader is real, the machines answer at once. */
export const ready: Bench = {
  runs: 10,
  needsMachines: false,
  measure: async ({ runs, report }) => {
    await measureOwnChecks(runs, report);
    const cluster = await clusterOf(100, 3_000);

    const ask = () =>
      run(process.execPath, [flotillactl, "--endpoint", `unix://${cluster.socket}`, "ready"], {
        maxBuffer: OUTPUT_BYTES_MAX,
      });

    const values: number[] = [];
    for (let n = 0; n < runs; n++) values.push(await timed(ask));
    report("ready: 100 machines, 3,000 units", "ms", values, 1_000);
    await cluster.end();
  },
};

/** The processor time of one check that the leader makes by itself, without that of SSH. */
async function measureOwnChecks(runs: number, report: Report): Promise<void> {
  for (const [machineCount, unitCount] of [
    [3, 30],
    [30, 900],
  ] as const) {
    const { leader, end } = await clusterOf(machineCount, unitCount);
    const values: number[] = [];
    const shares: number[] = [];

    for (let n = 0; n < runs; n++) {
      const slicer = createSlicer(leader);
      const before = process.cpuUsage();
      if (!(await surveyFailovers(leader, slicer))) throw new Error("no machine responded");

      const { user, system } = process.cpuUsage(before);
      const spentMs = (user + system) / 1000;
      values.push(spentMs);
      shares.push((100 * spentMs) / shortestPauseMs(slicer.busyMs(), machineCount));
    }

    report(`processor time of a check: ${machineCount} machines, ${unitCount} units`, "ms", values);
    report(`highest share of a core: ${machineCount} machines, ${unitCount} units`, "%", shares, 1);
    await end();
  }
}
