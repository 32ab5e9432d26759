import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { served } from "../../api/served.ts";
import { flotillactl } from "../rig/cluster.ts";
import type { Bench } from "./bench.ts";
import { timed } from "./figure.ts";

const run = promisify(execFile);
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024;
const PARTS = 3;
const UNITS = 1_000;
/** One letter each, because that makes their addresses. */
const machines = Array.from({ length: 100 }, (_, i) => `m${String.fromCharCode(100 + i)}`);

/** `flotillactl ready` for 100 machines with 3,000 units. The leader is real, the machines answer at once. */
export const ready: Bench = {
  runs: 10,
  needsMachines: false,
  measure: async ({ runs, report }) => {
    const cluster = await served(machines);
    const service = (i: number) =>
      `[Service]\nExecStart=/bin/web\n[X-Flotilla]\nExclusive=${i % 4 === 0 ? "yes" : "no"}\n`;
    for (let part = 0; part < PARTS; part++) {
      const units = Array.from({ length: UNITS }, (_, i) => [`web@${part * UNITS + i}.service`, service(i)]);
      await cluster.start(Object.fromEntries(units));
    }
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
