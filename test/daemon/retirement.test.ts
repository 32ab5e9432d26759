import { X509Certificate } from "node:crypto";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { findProblems } from "../../src/api/contract/health.ts";
import { announce } from "../../src/core/raft/announcement.ts";
import { createTlsTransport, type TlsTransportOptions } from "../../src/core/raft/tls-transport.ts";
import { trackReturnedMembers } from "../../src/daemon/retirement.ts";
import { systemClock } from "../../src/util/clock.ts";
import { silentLog } from "../../src/util/log.ts";
import { createAuthority } from "../core/raft/certificates.ts";
import { addressOf, createLoopback, host, type Seat, until } from "../core/raft/loopback.ts";

const { seat } = await createLoopback();
const survivor = await seat("m1");
const lost = await seat("m2");
const certificate = new X509Certificate(lost.credentials.cert).fingerprint256;
const replica = { state: { revokedKeys: new Map([[lost.id, [{ certificate }]]]) } };

/** What a member of the old cluster concludes from several connections to the survivor's address. */
async function outcome(caller: Partial<TlsTransportOptions>, callee: Partial<TlsTransportOptions> = {}) {
  const heard = new Set<string>();
  let attempts = 0;

  const transportOf = (at: Seat, more: Partial<TlsTransportOptions>) =>
    createTlsTransport({
      ...at,
      listen: { host, port: at.port },
      address: addressOf(at),
      announced: announce(),
      clock: systemClock,
      random: Math.random,
      log: silentLog,
      ...more,
    });

  const isSuperseded = trackReturnedMembers(replica, systemClock, silentLog).recognize;
  const rescued = transportOf(survivor, { cluster: "new", id: "m1.new", isSuperseded, ...callee });
  const onSuperseded = () => heard.add("retire");
  const old = transportOf(lost, { cluster: "old", onSuperseded, log: () => attempts++, ...caller });

  try {
    await rescued.open({});
    await old.open({ connected: () => attempts++, removed: () => heard.add("exit") });
    old.setPeers(new Map([[survivor.id, addressOf(survivor)]]));
    await until("three connections", () => attempts >= 3);

    return [...heard];
  } finally {
    await Promise.all([old.close(), rescued.close()]);
  }
}

test("a member that a rescue removed retires, and one of an earlier release exits", async () => {
  assert.equal(await outcome({}), ["retire"]);
  assert.equal(await outcome({ announced: announce({ formats: { min: 1, max: 14 } }) }), ["exit"]);
});

test("no other member retires, and none on the word of a stranger", async () => {
  assert.equal(await outcome({ id: "m2.other" }), []);
  assert.equal(await outcome({ isRevoked: () => true }), []);

  const foreign = { ...(await (await createAuthority()).issue("m1")), ca: lost.credentials.ca };
  for (const credentials of [foreign, (await seat("m3")).credentials]) {
    assert.equal(await outcome({}, { credentials }), []);
  }
});

test("the return is critical for as long as the member calls", () => {
  let nowMs = 0;
  const returned = trackReturnedMembers(replica, { now: () => nowMs }, silentLog);

  const severities = () => {
    const members = [{ id: "m1.new", status: "up", certificateEnds: null, returnedMembers: returned.list() }];
    return findProblems({ leader: "m1.new", members, machines: [], units: [], volumes: [] }).map(
      ({ severity }) => severity,
    );
  };

  for (; nowMs < 100_000; nowMs += 10_000) returned.recognize(lost.id, certificate);
  assert.equal(severities(), ["critical"]);

  nowMs += 30_000;
  assert.equal(severities(), []);
});

test.run();
