// What large requests cost a member. Three built daemons without machines form a cluster on loopback, with the short lease. One
// token sends them many bodies at once, each just within the limit.

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { tmpdir } from "node:os";
import { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type TLSSocket } from "node:tls";
import { type Client, createClient } from "../../../src/api/client/client.ts";
import { nodeOptions } from "../../../src/bootstrap/member-files.ts";
import type { Credentials } from "../../../src/core/raft/connection.ts";
import { isServed } from "../../../src/daemon/serve.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { createAuthority } from "../../core/raft/certificates.ts";
import { host } from "../../core/raft/loopback.ts";
import { buildCommit, checkout } from "../rig/release.ts";
import type { Bench } from "./bench.ts";
import { until } from "./site.ts";

const REQUESTS = 40;
const PIECE_BYTES = 400_000;

interface Member {
  readonly id: string;
  readonly port: number;
  readonly ca: string;
  readonly daemon: ChildProcess;
  readonly client: Client;
}

/** Each token has its role as its secret. `pauseMs` lies between two pieces of a body. */
const trials = [
  { name: "at once", path: "/v1/dry-run", role: "read", to: 0, pauseMs: 0 },
  { name: "at 4 MB/s each", path: "/v1/dry-run", role: "read", to: 0, pauseMs: 100 },
  { name: "through a follower", path: "/v1/dry-run", role: "read", to: 1, pauseMs: 0 },
  { name: "for a reboot", path: "/v1/pre-reboot", role: "reboot", to: 0, pauseMs: 0 },
] as const;

/** A valid dry run of 31 MiB. */
function largeBody(): Buffer {
  const text = `${`# ${"x".repeat(996)}\n`.repeat(250)}[Service]\nExecStart=/bin/true\n`;
  const units = Array.from({ length: 130 }, (_, index) => ({ name: `large-${index}.service`, text }));
  const requests = [{ action: "submit", names: units.map(({ name }) => name) }];

  return Buffer.from(JSON.stringify({ units, requests }));
}

async function startMember(release: string, root: string, index: number, tls: Credentials): Promise<Member> {
  const base = `${root}/m${index}`;
  const port = 7400 + 2 * index;

  for (const [name, text] of Object.entries(tls)) {
    writeFileSync(`${base}.${name}`, text, { mode: 0o600 });
  }

  writeFileSync(
    `${base}.toml`,
    `name = "m${index}"
    cluster = "bench"
    data_dir = "${base}"
    socket = "${base}.sock"
    listen = { host = "${host}", port = ${port} }
    tls = { ca = "${base}.ca", cert = "${base}.cert", key = "${base}.key" }`,
  );

  const args = [nodeOptions, `${release}/dist/flotillad.js`, "--config", `${base}.toml`];
  const id = execFileSync(process.execPath, [...args, "identify"], { encoding: "utf8" }).trim();
  if (index === 0) execFileSync(process.execPath, [...args, "found"]);

  const env = { ...process.env, MALLOC_ARENA_MAX: "1" };
  const daemon = spawn(process.execPath, args, { env, stdio: "ignore" });
  process.prependOnceListener("exit", () => daemon.kill("SIGKILL"));
  await until("flotillad listens", () => isServed(`${base}.sock`));

  const client = createClient({ endpoint: { kind: "unix", path: `${base}.sock` }, clock: systemClock });
  return { id, port, ca: tls.ca, daemon, client };
}

async function formCluster([{ client }, ...others]: readonly Member[]): Promise<void> {
  for (const { id, port } of others) {
    await client.call("POST /v1/members", { body: { id, address: `${host}:${port}` } });
    await until("all members vote", async () =>
      (await client.call("GET /v1/members")).members.every(({ isVoter }) => isVoter),
    );
  }

  for (const role of ["read", "reboot"] as const) {
    const sha256 = createHash("sha256").update(role).digest("hex");
    await client.call("POST /v1/tokens", { body: { name: role, role, sha256, expires: null } });
  }
}

async function* piecesOf(body: Buffer, pauseMs: number): AsyncIterable<Buffer> {
  for (let at = 0; at < body.length; at += PIECE_BYTES) {
    yield body.subarray(at, at + PIECE_BYTES);
    await sleep(pauseMs);
  }
}

/** In turn, because a member limits the handshakes of one address. */
async function openConnections({ port, ca }: Member): Promise<TLSSocket[]> {
  const sockets: TLSSocket[] = [];
  while (sockets.length < REQUESTS) {
    const socket = connect({ host, port: port + 1, ca, checkServerIdentity: () => undefined });
    await once(socket, "secureConnect");
    sockets.push(socket);
  }

  return sockets;
}

/** Resolves with the status of the answer. */
const send = (socket: TLSSocket, { path, role, pauseMs }: (typeof trials)[number], body: Buffer) =>
  new Promise<number | undefined>((resolve, reject) => {
    const headers = {
      authorization: `Bearer ${role}`,
      connection: "keep-alive",
      "content-length": body.length,
    };

    const sent = request(
      { createConnection: () => socket, method: "POST", path, headers },
      ({ statusCode }) => {
        resolve(statusCode);
        sent.destroy();
      },
    );
    Readable.from(piecesOf(body, pauseMs)).pipe(sent.on("error", reject));
  });

/** The highest resident size since the previous call. */
function takePeakMb({ daemon: { pid } }: Member): number {
  const kilobytes = Number(/^VmHWM:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]);
  writeFileSync(`/proc/${pid}/clear_refs`, "5");

  return (kilobytes * 1024) / 1e6;
}

export const bodies: Bench = {
  runs: 1,
  needsMachines: false,
  measure: async ({ say, report, scenario }) => {
    const root = mkdtempSync(`${tmpdir()}/flotilla-bodies-`);
    process.once("exit", () => rmSync(root, { recursive: true, force: true }));

    const release = scenario.release ? buildCommit(scenario.release, `${root}/release`) : checkout;
    const authority = await createAuthority();
    const members = await Promise.all(
      [0, 1, 2].map(async (index) => startMember(release, root, index, await authority.issue(`m${index}`))),
    );

    await formCluster(members);
    const termOf = async () => (await members[0].client.call("GET /v1/version")).term;
    const body = largeBody();

    for (const trial of trials) {
      const term = await termOf();
      const sockets = await openConnections(members[trial.to]);
      const statuses = await Promise.all(sockets.map((socket) => send(socket, trial, body)));
      say(`${trial.name}: ${statuses.sort().join(" ")}`);

      report(`${trial.name}: peak RSS`, "MB", [Math.max(...members.map(takePeakMb))], 300);
      report(`${trial.name}: elections`, "", [(await termOf()) - term], 0);
    }

    for (const { daemon } of members) daemon.kill();
  },
};
