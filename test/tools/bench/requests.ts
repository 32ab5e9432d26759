// Whether flotillad grows with use. The built daemon, as a cluster of one without machines, gets 50,000 requests: listings, errors,
// streams that the client abandons, and units that are submitted, started and destroyed, each under a new name.
// After every round it collects its garbage and reports its heap.

import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { type Client, createClient } from "../../../src/api/client/client.ts";
import { nodeOptions } from "../../../src/bootstrap/member-files.ts";
import { isServed } from "../../../src/daemon/serve.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { hasCode } from "../../../src/util/error.ts";
import { checkout } from "../rig/release.ts";
import type { Bench } from "./bench.ts";
import { until } from "./site.ts";

const REQUESTS = 50_000;
const ROUND = 1_000;

/** Periods are compared by their lowest readings, because a member holds its log in memory until it compacts it. */
const PERIOD = 10_000;
const UNITS_PER_ROUND = 40;

/** Units of this size cause a compaction in every period. */
const UNIT_TEXT = `${`# ${"x".repeat(98)}\n`.repeat(240)}[Service]\nExecStart=/bin/sleep infinity\n`;

const PROBE = `process.on("message", () => {
  gc();
  process.send(process.memoryUsage());
});`;

interface Reading {
  readonly heapMb: number;
  readonly residentMb: number;
  readonly descriptors: number;
}

async function readDaemon(daemon: ChildProcess): Promise<Reading> {
  daemon.send("read");
  const [{ heapUsed, external, rss }] = await once(daemon, "message");
  const descriptors = readdirSync(`/proc/${daemon.pid}/fd`).length;
  return { heapMb: (heapUsed + external) / 1e6, residentMb: rss / 1e6, descriptors };
}

const connect = (path: string, signal?: AbortSignal): Client =>
  createClient({ endpoint: { kind: "unix", path }, clock: systemClock, ...(signal && { signal }) });

async function askForMissingUnit(client: Client, name: string): Promise<void> {
  const failure = await client.call("GET /v1/units/:name/why", { path: { name } }).catch((error) => error);
  if (!hasCode(failure, "unit-not-found")) {
    throw new Error(`${name} should not exist`, { cause: failure });
  }
}

/** Disconnects from a stream when its first data arrive. */
async function abandonWatch(socket: string): Promise<void> {
  const abandon = new AbortController();
  try {
    await connect(socket, abandon.signal).stream("GET /v1/watch", () => abandon.abort());
  } catch (error) {
    if (!abandon.signal.aborted) {
      throw error;
    }
  }
}

const reads: readonly ((client: Client, serial: number) => Promise<unknown>)[] = [
  (client) => client.units(),
  (client) => client.machines(),
  (client) => client.call("GET /v1/members"),
  (client) => client.call("GET /v1/datasets"),
  (client) => client.call("GET /v1/version"),
  (client, serial) => askForMissingUnit(client, `missing-${serial}.service`),
];

/** Sends `ROUND` requests. `first` makes their names unique. */
async function playRound(socket: string, first: number): Promise<void> {
  const client = connect(socket);
  const rare = [
    abandonWatch(socket),
    client.stream("GET /metrics", () => {}),
    client.call("GET /v1/events"),
    client.snapshot(),
  ];

  await Promise.all(rare);

  const names = Array.from({ length: UNITS_PER_ROUND }, (_, index) => `job-${first + index}.service`);
  await Promise.all(
    names.map(async (name) => {
      await client.submit({ units: [{ name, text: UNIT_TEXT }] });
      await client.desire({ names: [name], desired: "launched" });
      await client.units({ names: [name], text: true });
      await client.destroy({ names: [name] });
    }),
  );

  let count = rare.length + 4 * names.length;

  const readOn = async (): Promise<void> => {
    while (count < ROUND) {
      count++;
      await reads[count % reads.length](client, first + count);
    }
  };

  await Promise.all(Array.from({ length: 8 }, readOn));
}

function startDaemon(directory: string, socket: string): ChildProcess {
  const probe = `data:text/javascript,${encodeURIComponent(PROBE)}`;
  return fork(`${checkout}dist/flotillad.js`, ["--data-dir", directory, "--socket", socket], {
    execArgv: [nodeOptions, "--expose-gc", "--import", probe],
    env: { ...process.env, MALLOC_ARENA_MAX: "1" },
    stdio: "ignore",
  });
}

export const requests: Bench = {
  runs: 1,
  needsMachines: false,
  measure: async ({ say, report }) => {
    const directory = mkdtempSync(`${tmpdir()}/flotilla-requests-`);
    const socket = `${directory}/api.sock`;
    const daemon = startDaemon(directory, socket);

    process.once("exit", () => {
      daemon.kill("SIGKILL");
      rmSync(directory, { recursive: true, force: true });
    });

    await until("flotillad listens", () => isServed(socket));

    for (let end = PERIOD; end <= REQUESTS; end += PERIOD) {
      const readings: Reading[] = [];
      for (let sent = end - PERIOD; sent < end; sent += ROUND) {
        await playRound(socket, sent);
        readings.push(await readDaemon(daemon));
      }

      const column = (field: keyof Reading): number[] => readings.map((reading) => reading[field]);
      say(
        `${end} requests; heap in MB: ${column("heapMb")
          .map((mb) => mb.toFixed(1))
          .join(" ")}`,
      );

      report(`up to ${end} requests: heap`, "MB", column("heapMb"));
      report(`up to ${end} requests: RSS`, "MB", column("residentMb"));
      report(`up to ${end} requests: descriptors`, "", column("descriptors"));
    }

    daemon.kill();
  },
};
