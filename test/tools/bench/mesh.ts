// What the mesh costs a request. One machine asks an HTTP server on another, in turn at its public address and through the mesh.

import { bootstrapCluster } from "../rig/cluster.ts";
import { meshAddressOf } from "../rig/operator.ts";
import { openRig } from "../rig/rig.ts";
import type { Bench } from "./bench.ts";
import { until } from "./site.ts";

const PORT = 8080;
const server = `require("http").createServer((request, response) => response.end(Buffer.alloc(+request.url.slice(1)))).listen(${PORT})`;

/** Prints the median time of requests on one connection, in milliseconds. */
const client = `const [url, count] = process.argv.slice(1);
const times = [];
function ask() {
  const startMs = performance.now();
  require("http").get(url, (response) => response.resume().on("end", () => {
    if (times.push(performance.now() - startMs) < count) setImmediate(ask);
    else console.log(times.sort((a, b) => a - b)[count >> 1]);
  }));
}
ask();`;

const sizes = [
  { name: "1 kB", bytes: 1_000, count: 2_000 },
  { name: "1 MB", bytes: 1_000_000, count: 40 },
];

export const mesh: Bench = {
  runs: 5,
  needsMachines: true,
  measure: async ({ runs, report, say }) => {
    const rig = await openRig({ name: `bench-${process.pid}`, machines: 2, profile: ["mesh"], say });
    await bootstrapCluster(rig);

    const [from, to] = rig.machines;
    await to.exec("systemd-run", "node", "-e", server);
    await until("the server listens", async () => (await to.exec("ss", "-Htln", `sport = ${PORT}`)) !== "");

    for (const { name, bytes, count } of sizes) {
      const timeAt = async (host: string): Promise<number> =>
        Number(await from.exec("node", "-e", client, `http://${host}:${PORT}/${bytes}`, `${count}`));

      const direct: number[] = [];
      const meshed: number[] = [];
      for (let run = 0; run < runs; run++) {
        direct.push(await timeAt(to.address));
        meshed.push(await timeAt(meshAddressOf(to.name)));
      }

      report(`${name}, direct`, "ms", direct);
      report(`${name}, through the mesh`, "ms", meshed);
    }

    await rig.down();
  },
};
