// The clients of the services. They learn nothing from the cluster: they try every machine.
import { statSync } from "node:fs";
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { haveAddressTogether } from "../../e2e/fixtures/address-watch.ts";
import { openSite } from "../../e2e/fixtures/web-load.ts";
import { watchWriters, worksOn } from "../demo/writers.ts";
import type { Machine, Rig } from "../rig/rig.ts";
import { engines, STAGING_PORT } from "./engines.ts";
import { type Ack, countOverlaps, type Session } from "./rules.ts";
import { type Application, dataDirectory, isReplicated, type Setup } from "./setup.ts";

const WRITE_PAUSE_MS = 100;
const LOOK_EVERY_MS = 250;
const REPLY_TIMEOUT_MS = 3_000;

export const floatingAddress = ({ hostAddress }: Rig) => hostAddress.replace(/\d+$/, "50");

/** Writes to the database on all `hosts` at once, and records every acknowledgement. */
export function startWriting(rig: Rig, hosts: readonly Machine[], setup: Setup) {
  const engine = engines[setup.engine];
  const sessions: Session[] = [];
  let acks: Ack[] = [];
  let latest: { machine: Machine; sentMs: number } | undefined;
  let [lastId, addressOverlaps, isStopped] = [0, 0, false];

  async function connected<T>(address: string, use: (socket: Socket) => Promise<T>) {
    const socket = await engine.open(address);

    // An error between two requests makes the next request fail.
    socket.setTimeout(REPLY_TIMEOUT_MS).on("error", () => socket.destroy());
    return use(socket).finally(() => socket.destroy());
  }

  async function writeTo(machine: Machine, socket: Socket) {
    let session: Session | undefined;
    while (!isStopped) {
      const [id, sentMs] = [++lastId, Date.now()];
      await engine.write(socket, id);

      const atMs = Date.now();
      acks.push({ id, atMs });

      if (session) session.lastSentMs = sentMs;
      else sessions.push((session = { host: machine.name, firstAckMs: atMs, lastSentMs: sentMs }));

      latest = { machine, sentMs };
      await sleep(WRITE_PAUSE_MS);
    }
  }

  async function keepWriting(machine: Machine) {
    // Connections are expected to fail on all machines but the primary.
    while (!isStopped) {
      await connected(machine.address, (socket) => writeTo(machine, socket)).catch(() =>
        sleep(LOOK_EVERY_MS),
      );
    }
  }

  const writers = hosts.map(keepWriting);

  // The host's kernel also sees servers behind a partition, unless their machines have kernels of their own.
  const visible = hosts.filter(({ kernel }) => kernel === "host");
  const ids = visible.map(({ machineId }) => machineId);
  const twoServers: Record<string, number> = {};

  const watch = watchWriters(
    engine.process,
    worksOn(ids, dataDirectory(setup) + engine.workingDirectory),
    (overlap) => {
      twoServers[overlap] = 1;
    },
  );

  const looking = setInterval(() => {
    if (!isReplicated(setup)) watch.look();
    if (haveAddressTogether(visible, floatingAddress(rig))) addressOverlaps++;
  }, LOOK_EVERY_MS);

  return {
    /** The machine that acknowledged the latest write. */
    primary: () => latest!.machine,
    hasWrittenSince: (ms: number) => latest !== undefined && latest.sentMs >= ms,
    /** The version of the running definition, read through the floating address. */
    version: async () => Number(await connected(floatingAddress(rig), engine.version)),
    /** The SQLite service's check of its database: "ok", or the damage. */
    integrity: () => connected(floatingAddress(rig), engines.sqlite.integrity),
    /** The numbers of the writes that the database must have by now. */
    acknowledged: () => acks.map(({ id }) => id),
    /** The acknowledged writes that the database lacks. Each is returned only once. */
    takeMissing: async () => {
      const expected = [...acks];
      const present = new Set((await connected(floatingAddress(rig), engine.ids)).split(",").map(Number));
      const missing = new Set(expected.filter(({ id }) => !present.has(id)));
      acks = acks.filter((ack) => !missing.has(ack));

      return [...missing];
    },
    overlaps: () => ({
      "two machines acknowledged writes": countOverlaps(sessions),
      ...twoServers,
      "two machines had the floating address": addressOverlaps,
    }),
    /** Whether the watch for processes sees the server. A blind watch would never find two. */
    isWatching: () => visible.length === 0 || isReplicated(setup) || watch.seen() > 0,
    stop: async () => {
      isStopped = true;
      clearInterval(looking);
      await Promise.all(writers);
    },
  };
}

/** The writes and the integrity of the staging copy of the SQLite service, wherever it runs. */
export async function askStaging(hosts: readonly Machine[]) {
  const { open, ids, integrity } = engines.sqlite;
  const socket = await Promise.any(hosts.map(({ address }) => open(address, STAGING_PORT)));
  try {
    socket.setTimeout(REPLY_TIMEOUT_MS);
    return { ids: new Set((await ids(socket)).split(",").map(Number)), integrity: await integrity(socket) };
  } finally {
    socket.destroy();
  }
}

export interface Replica {
  readonly application: string;
  readonly process: string;
  readonly version: number;
  readonly isMigrated: boolean;
  readonly token: string;
}

/** The answer of `APPLICATION@NUMBER.service`; undefined if no machine serves it. */
export function askReplica({ machines }: Rig, number: number, application: Application = "web") {
  const options = { signal: AbortSignal.timeout(REPLY_TIMEOUT_MS), headers: { connection: "close" } };

  const ask = async ({ address }: Machine) => {
    const replica = (await (await fetch(`http://${address}:808${number}/`, options)).json()) as Replica;
    if (replica.application !== application) throw new Error(`${replica.application} has the port`);
    return replica;
  };

  return Promise.any(machines.map(ask)).catch(() => undefined);
}

export const urlOf = (application: Application) =>
  `${application === "shop" ? "https" : "http"}://${application}.test`;

export const proxyHosts = ({ machines }: Rig) => machines.filter(({ kernel }) => kernel === "host");

/** The processes that answer `count` requests to the proxy on a machine. Rejects if a request fails. */
export async function askProxy({ address }: Machine, count: number, application: Application = "web") {
  const ask = openSite({ url: urlOf(application), addresses: [address] });
  const answers = await Promise.all(Array.from({ length: count }, () => ask("/")));
  return new Set(answers.map(({ body }) => (JSON.parse(body) as Replica).process));
}

/** When the timer's job last ran. */
export const lastTickMs = ({ storage }: Rig) =>
  statSync(`${storage.directory}/tick`, { throwIfNoEntry: false })?.mtimeMs ?? 0;
