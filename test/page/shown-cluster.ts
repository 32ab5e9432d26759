import { createHash, randomUUID } from "node:crypto";
import { bundlePage } from "../../src/build/bundle-page.mjs";
import { servePage } from "../../src/cli/commands/ui.ts";
import type { Role } from "../../src/core/cluster/credentials.ts";
import type { Enrolment } from "../../src/core/cluster/state.ts";
import { systemClock } from "../../src/util/clock.ts";
import { type ServedCluster, served } from "../api/served.ts";
import { machine } from "../core/cluster/state.ts";

/** A cluster of machines that are not there, as its page shows it to a browser. */
export interface ShownCluster extends ServedCluster {
  /** The page's address for somebody with this role. */
  addressFor(role: Role): Promise<string>;
  /** Lets time pass, while the machines keep reporting their clocks. */
  advance(ms: number): Promise<void>;
  /** Ends the servers of those addresses. */
  disconnect(): void;
}

const TICK_MS = 50;
const STEP_MS_MAX = 4 * TICK_MS;

/** Machines `w1` to `wN`. */
export const enrolments = (count: number) =>
  Array.from({ length: count }, (_, n) => {
    const name = `w${n + 1}`;
    return machine(name, { name, address: `192.0.2.${n + 1}`, metadata: { disk: n % 2 ? "ssd" : "hdd" } });
  });

const service = "[Unit]\nDescription=Answers the harbour\n[Service]\nExecStart=/bin/x\n";
const kinds = ["web", "queue", "mail", "search", "thumbs", "billing"];

/** Three thousand units, among them a redis with its mount. */
export const manyUnits: Readonly<Record<string, string>> = {
  ...Object.fromEntries(
    kinds.flatMap((kind) => Array.from({ length: 500 }, (_, n) => [`${kind}@${n + 1}.service`, service])),
  ),
  "app-redis.service":
    "[Unit]\nDescription=Redis with its data\nRequiresMountsFor=/srv/d\n[Service]\nExecStart=/bin/redis\n",
  "srv-d.mount": "[Mount]\nWhat=/dev/d\nWhere=/srv/d\nType=ext4\n",
};

/** The time of the machines is that of the browser. With `isPaused`, it passes only in `advance`. */
export async function showCluster(
  machines: number | readonly Enrolment[],
  isPaused = false,
): Promise<ShownCluster> {
  const cluster = await served(typeof machines === "number" ? enrolments(machines) : machines, {
    page: await bundlePage(),
    front: { clock: systemClock },
  });

  cluster.machineRequests.logEntries = async function* () {};
  cluster.machineRequests.journal = async function* () {};

  // A leader is up to date. Otherwise `ps` would take a slow answer for the loss of the leader.
  Object.assign(cluster.consensus, { currentAtMs: () => systemClock.now() });

  const beganMs = Date.now() - cluster.clock.now();
  Object.assign(cluster.clock, { wall: () => beganMs + cluster.clock.now() });

  const advance = async (ms: number): Promise<void> => {
    for (let leftMs = ms; leftMs > 0; leftMs -= STEP_MS_MAX) {
      // Leases are renewed from a machine's last reading of its clock.
      const reading = { machineCs: Math.floor(cluster.clock.now() / 10), receivedAtMs: cluster.clock.now() };
      for (const { link } of Object.values(cluster.machines)) Object.assign(link.reading, reading);
      await cluster.pass(Math.min(leftMs, STEP_MS_MAX));
    }
  };

  let isOver = isPaused;
  const going = (async () => {
    for (let last = performance.now(); !isOver;) {
      await new Promise((resolve) => setTimeout(resolve, TICK_MS));
      const now = performance.now();

      // On a busy host time goes slower here.
      await advance(Math.min(now - last, STEP_MS_MAX));
      last = now;
    }
  })();

  const servers: { end(): void }[] = [];
  const disconnect = (): void => {
    for (const server of servers) server.end();
  };

  return {
    ...cluster,
    addressFor: async (role) => {
      const secret = randomUUID();
      const sha256 = createHash("sha256").update(secret).digest("hex");
      await cluster.ask("POST", "/v1/tokens", { body: { name: `${role}-${servers.length}`, role, sha256 } });

      const connection = { endpoint: { kind: "unix", path: cluster.socket }, clock: systemClock } as const;
      const server = await servePage(connection, 0, async () => secret);
      servers.push(server);
      return server.address;
    },
    advance,
    disconnect,
    end: async () => {
      isOver = true;
      await going;
      disconnect();
      await cluster.end();
    },
  };
}

/** Lets every copy to a standby succeed at once. */
export function allowCopies(cluster: ShownCluster): void {
  for (const { link, become } of Object.values(cluster.machines)) {
    const { start } = link;
    link.authorizeReplication = async () => {};

    link.start = async (unit) => {
      if (!/^flotilla-backup@.*\.service$/.test(unit)) return start(unit);

      become(unit, "activating");
      become(unit, "inactive", { startedAtMs: cluster.clock.wall(), isGood: true });
      return "done";
    };
  }
}
