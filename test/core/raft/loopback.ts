import { X509Certificate } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Formats, formats } from "../../../src/core/format.ts";
import { announce } from "../../../src/core/raft/announcement.ts";
import type { Credentials } from "../../../src/core/raft/connection.ts";
import type { Consensus, StateMachine } from "../../../src/core/raft/consensus.ts";
import { openDisk } from "../../../src/core/raft/disk.ts";
import { nameOf, openIdentity } from "../../../src/core/raft/identity.ts";
import { foundMember } from "../../../src/core/raft/log-file.ts";
import { openMember } from "../../../src/core/raft/member.ts";
import { createTlsTransport } from "../../../src/core/raft/tls-transport.ts";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import type { FlotillaError } from "../../../src/util/error.ts";
import { type Log, silentLog } from "../../../src/util/log.ts";
import { createAuthority } from "./certificates.ts";

/** A loopback address of this process alone (process ids have 22 bits): nobody else can have taken its ports. */
export const host = `127.${64 + (process.pid >> 16)}.${(process.pid >> 8) & 255}.${process.pid & 255}`;
let lastPort = 7400;

/** A place for a member: its id, its port at `host`, its certificate. */
export interface Seat {
  readonly id: string;
  readonly port: number;
  readonly credentials: Credentials;
}

export const addressOf = ({ port }: Seat) => `${host}:${port}`;

/** Real members with real disks and mutual TLS, all in this process. */
export async function createLoopback() {
  const root = mkdtempSync(join(tmpdir(), "flotilla-raft-"));
  const authority = await createAuthority();
  const opened: Consensus[] = [];
  process.once("exit", () => rmSync(root, { recursive: true }));

  /** The fingerprints of the certificates that every member refuses. */
  const revoked = new Set<string>();
  const diskOf = (name: string) => openDisk(join(root, name));

  const seat = async (name: string, credentials?: Credentials): Promise<Seat> => {
    const { id } = await openIdentity(diskOf(name), { cluster: "c", name });
    return { id, port: ++lastPort, credentials: credentials ?? (await authority.issue(name)) };
  };

  const transportOf = (at: Seat, log: Log = silentLog, announced = announce()) =>
    createTlsTransport({
      ...at,
      cluster: "c",
      listen: { host, port: at.port },
      address: addressOf(at),
      clock: systemClock,
      random: Math.random,
      log,
      announced,
      isRevoked: (certificate) => revoked.has(certificate),
    });

  /** A member that understands these formats, with a state machine of the test. */
  const open = async (
    at: Seat,
    stateMachine: StateMachine,
    more: {
      readonly understood?: Formats;
      readonly onFatal?: (error: FlotillaError) => void;
      readonly slowdown?: () => number;
      readonly onRemoved?: () => void;
    } = {},
  ): Promise<Consensus> => {
    const announced = { ...announce(), formats: more.understood ?? formats };
    const member = await openMember({
      ...{ id: at.id, stateMachine, announced, clock: systemClock, random: Math.random, log: silentLog },
      disk: diskOf(nameOf(at.id)),
      transport: transportOf(at, silentLog, announced),
      compactBytes: 20_000,
      onFatal: (error) => {
        throw error;
      },
      onRemoved: () => {},
      ...more,
    });

    opened.push(member);
    return member;
  };

  return {
    open,
    authority,
    diskOf,
    seat,
    transportOf,
    revoke: ({ credentials }: Seat) => revoked.add(new X509Certificate(credentials.cert).fingerprint256),
    found: async (seats: readonly Seat[], state = "[]") => {
      const members = seats.map((at) => ({ id: at.id, address: addressOf(at) }));
      for (const { id } of seats) await foundMember(diskOf(nameOf(id)), { members, state });
    },
    openSeat: async (at: Seat, onRemoved = () => {}) => {
      const items: string[] = [];
      const stateMachine: StateMachine = {
        apply: ({ data }) => items.push(data),
        snapshot: () => JSON.stringify(items),
        restore: (text) => {
          items.splice(0, items.length, ...JSON.parse(text));
        },
      };

      const member = await open(at, stateMachine, { onRemoved });
      return { member, items };
    },
    /** Also closes what a failed test left open, which would keep its process alive. */
    close: async () => {
      await Promise.all(opened.map((member) => member.close()));
    },
  };
}

export async function until<T>(what: string, find: () => T | undefined | false): Promise<T> {
  for (const end = Date.now() + 8000; Date.now() < end; await sleep(systemClock, 2)) {
    const found = find();
    if (found) return found;
  }

  throw new Error(`not within 8 s: ${what}`);
}

export const leaderOf = (members: Iterable<Consensus>) =>
  until("a leader", () => [...members].find((member) => member.status().role === "leader"));
