// The part of the API that bootstrap uses, without Raft or a leader.
import { once } from "node:events";
import { createServer } from "node:http";
import { syncBuiltinESMExports } from "node:module";
import { type AddressInfo, connect } from "node:net";
import { type Duplex, PassThrough } from "node:stream";
import { json } from "node:stream/consumers";
import tls from "node:tls";
import { movedMembersFile } from "../../../src/bootstrap/member-files.ts";
import { newMachineRecord } from "../../../src/core/cluster/machines.ts";
import { encodeBackup } from "../../../src/core/cluster/snapshot-file.ts";
import { emptyState } from "../../../src/core/cluster/state.ts";
import { floorFormat, formats } from "../../../src/core/format.ts";
import { defaultLease } from "../../../src/core/lease/bound.ts";
import { clockErrorPpm, ntpdSlewPpm } from "../../../src/core/lease/clock-error.ts";
import { parseHostKey } from "../../../src/core/machine/ssh/host-key.ts";
import { nameOf } from "../../../src/core/raft/identity.ts";
import { parseToml } from "../../../src/util/toml.ts";
import type { FakeMachine } from "./machine.ts";

// Each request has its own connection, so the handshakes would take most of the tests' time.
tls.connect = ({ socket }) => socket.once("connect", () => socket.emit("secureConnect"));
syncBuiltinESMExports();

export const FORMER_RELEASE = "0.13.0-000000000000";
export const RELEASE_BELOW_FLOOR = "0.12.0-000000000000";

const formatOfRelease = { [FORMER_RELEASE]: floorFormat, [RELEASE_BELOW_FLOOR]: floorFormat - 1 };

export type FakeCluster = ReturnType<typeof createCluster>;

export function createCluster(machines: ReadonlyMap<string, FakeMachine>) {
  /** Their Raft addresses by ID. */
  const members = new Map<string, string>();
  const enrolled = new Map<string, object>();
  const units: { name: string }[] = [];
  let leader: string | undefined;

  /** By path. */
  const settings: Record<string, object> = {
    lease: { ...defaultLease, failoverDelayMs: 0 },
    "pull-policy": { policy: "always" },
    "default-storage": { storage: "snapshots" },
    "pool-interval": { intervalMs: null },
    "memory-reserve": { bytes: null },
    "transfer-rate": { bytesPerSecond: null },
    "max-data-loss": { limit: null },
  };

  const releaseOf = (id: string): string => machines.get(nameOf(id))!.state.running;
  const formatOf = (id: string): number => formatOfRelease[releaseOf(id)] ?? formats.max;

  /** Whether the others know where the member listens, from the log or from their files. */
  const isFound = (id: string): boolean => {
    const { host } = parseToml(machines.get(nameOf(id))!.state.files["/etc/flotilla/flotillad.toml"]!)[
      "listen"
    ];
    const addressIn = ({ state }: FakeMachine) =>
      JSON.parse(state.files[movedMembersFile] ?? "{}")[nameOf(id)] ?? members.get(id);

    const others = [...members.keys()].filter((other) => other !== id && releaseOf(other));
    return others.every((other) => addressIn(machines.get(nameOf(other))!) === `${host}:7400`);
  };

  const findLeader = (): string | undefined => {
    const up = [...members.keys()].filter((id) => releaseOf(id) && isFound(id));
    return up.length > members.size / 2 ? (up.find((id) => id === leader) ?? up[0]) : undefined;
  };

  const amend = (id: string, fields: object) => void enrolled.set(id, { ...enrolled.get(id), ...fields });

  /** The leader reaches a machine of a mesh again as soon as the running members have its new endpoint. */
  function followMesh({ id, bootId, formerEndpoint }: FakeMachine): void {
    const isKnown = ({ state }: FakeMachine) =>
      state.running && state.mesh.runningConfig.includes(`= ${formerEndpoint}:`);
    if (formerEndpoint && ![...machines.values()].some(isKnown)) amend(id, { bootId, status: "ready" });
  }

  const routes: Record<string, (body, id: string) => unknown> = {
    "GET version": () => ({
      leader: findLeader(),
      term: 1,
      formats: { ...formats, inForce: Math.min(...[...members.keys()].map(formatOf)) },
    }),
    "GET members": () => ({
      revokedKeys: [],
      members: [...members].map(([id, address]) => ({
        id,
        address,
        isVoter: true,
        role: id === findLeader() ? "leader" : "follower",
        status: releaseOf(id) ? "up" : "down",
        format: formats.max,
      })),
    }),
    "POST members": ({ id, address }) => void members.set(id, address),
    "POST members/:id/lead": (_, id) => void (leader = id),
    "GET machines": () => {
      for (const machine of machines.values()) followMesh(machine);
      return { machines: [...enrolled.values()] };
    },
    "POST machines": ({ hasMoved, ...fields }) => {
      const { id, bootId } = machines.get(fields.name)!;

      // With fewer than three members, their machines have endless holds.
      const isElsewhere = enrolled.has(id) && enrolled.get(id)!["address"] !== fields.address;
      if (isElsewhere && members.size < 3 && !hasMoved) {
        return { error: { code: "machine-id-taken", message: "it is already enrolled" } };
      }

      const { fingerprint } = parseHostKey(fields.hostKey);
      const clockRatePpm = clockErrorPpm(undefined, ntpdSlewPpm);
      amend(id, {
        ...fields,
        id,
        bootId,
        fingerprint,
        clockRatePpm,
        isExclusiveCapable: true,
        status: "ready",
      });
    },
    "POST machines/:id/network": (network, id) => amend(id, network),
    "POST machines/:id/fence": ({ device }, id) => {
      const isChange = JSON.stringify(enrolled.get(id)!["fence"]) !== JSON.stringify(device);
      amend(id, { fence: device });
      return { isChange };
    },
    "POST maintenance": () => ({}),
    "GET maintenance": () => ({ machines: [] }),
    "GET units": () => ({ units }),
    "GET snapshot": () => encodeState("fake"),
    "GET events": () => ({ events: [] }),
    "GET ready": () => ({ machines: [], waiting: [] }),
  };

  for (const path of Object.keys(settings)) {
    routes[`GET ${path}`] = () => settings[path];
    routes[`POST ${path}`] = (body) => void Object.assign(settings[path]!, body);
  }

  const server = createServer(async (request, response) => {
    const [, , collection, id = "", action] = new URL(request.url!, "http://member").pathname.split("/");
    const route = `${request.method} ${collection}${id && "/:id"}${action ? `/${action}` : ""}`;
    const body = request.method === "POST" ? await json(request) : undefined;

    const answer = routes[route]?.(body, id) ?? {};

    response.statusCode = !(route in routes) ? 404 : answer["error"] ? 409 : 200;
    response.end(typeof answer === "string" ? answer : JSON.stringify(answer));
  });

  const listening = once(server.listen(0, "127.0.0.1"), "listening");

  /** A machine's addresses end with its number. */
  async function dial({ kind, host }): Promise<Duplex> {
    const { running } = machines.get(`m${host.split(".")[3]}`)!.state;

    // The test of the API's port.
    if (kind === "http") {
      return new PassThrough();
    }

    if (!running) {
      throw Object.assign(new Error("connection refused"), { code: "ECONNREFUSED" });
    }

    await listening;
    return connect({ port: (server.address() as AddressInfo).port, host: "127.0.0.1", noDelay: true });
  }

  const end = (): void => server.close().closeAllConnections();

  /** The state that a member's log would give. */
  function encodeState(cluster: string): string {
    const state = { ...emptyState(defaultLease), cluster };
    for (const [id, view] of enrolled) state.machines.set(id, newMachineRecord(state, view));
    for (const unit of units) state.units.set(unit.name, unit);

    return encodeBackup({ state, savedAt: 0, term: 1, index: 1, version: "1.0.0" });
  }

  return { routes, followMesh, encodeState, members, enrolled, units, settings, dial, end };
}
