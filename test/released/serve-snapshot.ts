// serve-snapshot.ts SNAPSHOT: serves a recorded cluster on simulated machines, prints the socket's path, and ends with its input.
// commands.test.ts also runs this file in the tree of the latest release, so it may import only what that has.

import { readFileSync } from "node:fs";
import { Readable } from "node:stream";
import { lead } from "../../src/core/leader/leader.ts";
import { createRequests } from "../../src/core/leader/requests/requests.ts";
import { leaseTarget } from "../../src/core/lease/paths.ts";
import { silentLog } from "../../src/util/log.ts";
import { served } from "../api/served.ts";
import { fakeMachine } from "../core/leader/link.ts";

const [head, state] = readFileSync(process.argv[2], "utf8").split("\n");
const savedAt = Date.parse(JSON.parse(head).savedAt);
const leading = () => ({ leader, requests, consensus, machineRequests });
const cluster = await served([], { front: { leading } });
const { consensus, replica, clock, machineRequests } = cluster;
cluster.leader.end();
replica.restore(state);

const leader = lead({
  ...{ consensus, replica, epoch: consensus.status().term, log: silentLog },
  ...{ clock: { ...clock, wall: () => savedAt + clock.now() }, random: () => 0.5, clockRatePpm: 1500 },
  reach: async () => ({}),
  connect: async ({ id }, { onRegistered }) => {
    const { link, active } = fakeMachine(id, replica.state.machines.get(id).bootId);
    active.set(leaseTarget, "active");
    link.measureUsage = async () => new Map();
    await onRegistered(link.registration);

    return link;
  },
});

const requests = createRequests(leader);

machineRequests.status = async (_leader, name) => {
  const { id, address } = replica.state.machines.get(leader.view.homeOf(name));
  return [{ machine: { id, address }, stdout: `status of ${name}\n`, exitCode: 0 }];
};

const entryOf = (unit: string) => ({ __REALTIME_TIMESTAMP: "1", _SYSTEMD_UNIT: unit, MESSAGE: "output" });

machineRequests.logEntries = (_machine, { units }) =>
  Readable.from(units.map((unit) => Buffer.from(`${JSON.stringify(entryOf(unit))}\n`)));

// The units start, and then time stands still.
await cluster.pass(5_000);

// This is the changelog's upgrade step. The latest release implies the same limit.
if (replica.state.format >= 19) await leader.propose({ kind: "set-max-data-loss", limit: "5min" });
await cluster.pass(5_000);
console.log(cluster.socket);

process.stdin.resume().on("end", () => {
  leader.end();
  void cluster.end();
});
