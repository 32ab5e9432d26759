import { once } from "node:events";
import { connect } from "node:tls";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { announce } from "../../../src/core/raft/announcement.ts";
import { Entry, Message, MessageType } from "../../../src/core/raft/engine.ts";
import { encodeFrame } from "../../../src/core/raft/frame.ts";
import { addressOf, createLoopback, host, leaderOf, until } from "./loopback.ts";
import { createSlowLink } from "./slow-link.ts";

const { MsgApp, MsgHeartbeat } = MessageType;
const loopback = await createLoopback();
const largest = "x".repeat(2_000_000);
const opened = [];
test.after.each(() => Promise.all(opened.splice(0).map((one) => one.close())));

/** Two transports with a link of 20 Mbit/s between them. */
async function connectPair() {
  const link = createSlowLink(20e6);
  const [from, to] = [await loopback.seat("a"), await loopback.seat("b")];
  const [sender, receiver] = [loopback.transportOf(from), loopback.transportOf(to)];
  opened.push(sender, receiver, link);

  const seen = { types: [], greetings: 0, departures: 0 };
  await receiver.open({
    greeted: () => seen.greetings++,
    receive: ({ type }) => seen.types.push(type) > 0,
    gone: () => seen.departures++,
  });

  sender.setPeers(new Map([[to.id, `${host}:${await link.proxy(to.port)}`]]));
  await until("both connections", () => seen.greetings === 2);

  const send = (type, data?: string, index = 0) => {
    const entries = data === undefined ? [] : [new Entry({ term: 1, index: index + 1, data })];
    sender.send(new Message({ type, from: from.id, to: to.id, term: 1, index, entries }));
  };

  return { link, from, to, sender, seen, send };
}

test("a heartbeat overtakes a large entry, which is not repeated while it is under way", async () => {
  const { link, seen, send } = await connectPair();
  for (let n = 0; n < 3; n++) send(MsgApp, largest);
  send(MsgHeartbeat);
  await until("the entry", () => seen.types.includes(MsgApp));
  assert.equal(seen.types, [MsgHeartbeat, MsgApp]);

  send(MsgApp, "next", 1);
  await until("the next entry", () => seen.types.length === 3);
  assert.ok(link.carriedBytes() < 1.1 * largest.length);
});

test("a large entry is repeated after it has arrived, because its answer may be lost", async () => {
  const { seen, send } = await connectPair();
  await until("the repetition", () => {
    send(MsgApp, largest.slice(0, 100_000));
    return seen.types.length > 1;
  });
});

test("a silent connection is replaced before the next message needs it", async () => {
  const { link, seen, send } = await connectPair();
  send(MsgApp, largest.slice(0, 500_000));
  await until("the entry, and the answers to the greetings", () => seen.types.length === 1);
  link.stall();
  send(MsgHeartbeat);
  await until("a new connection", () => seen.greetings > 2);
  send(MsgHeartbeat);
  await until("the heartbeat", () => seen.types.includes(MsgHeartbeat));
});

test("a member is gone only when its newest connection for heartbeats ends", async () => {
  const { from, to, sender, seen } = await connectPair();

  // The greeting of a member that has one connection for everything.
  const hello = { cluster: "c", from: from.id, to: to.id, address: addressOf(from), announced: announce() };
  const newer = connect({ ...from.credentials, host, port: to.port, checkServerIdentity: () => undefined });
  newer.write(encodeFrame(JSON.stringify(hello)));
  await until("its greeting", () => seen.greetings === 3);
  await sender.close();
  await once(newer, "data");
  assert.is(seen.departures, 0);

  // On a busy host the older connections may end later, and then report the departure again.
  newer.end();
  await until("its departure", () => seen.departures > 0);
});

test("at 20 Mbit/s the largest entry causes no election, and confirmations do not wait for it", async () => {
  const link = createSlowLink(20e6);
  opened.push(loopback, link);

  const seats = await Promise.all(["m1", "m2", "m3"].map((name) => loopback.seat(name)));
  await loopback.found(
    await Promise.all(seats.map(async (at) => ({ ...at, port: await link.proxy(at.port) }))),
  );

  const stateMachine = { apply: () => {}, snapshot: () => "", restore: () => {} };
  const members = await Promise.all(
    seats.map((at) => loopback.open(at, stateMachine, { slowdown: () => 2 })),
  );

  const leader = await leaderOf(members);
  await leader.propose("first");

  const before = await leader.confirmLeadership();
  const proposal = leader.propose(largest);
  await until("the transfer", () => link.carriedBytes() > 100_000);

  const [carriedBytes] = await Promise.all([leader.confirmLeadership().then(link.carriedBytes), proposal]);
  assert.ok(carriedBytes < largest.length, `confirmed after ${carriedBytes} bytes`);
  assert.is((await leader.confirmLeadership()).term, before.term);

  await until("both copies", () =>
    members.every((member) => member.status().applied === leader.status().applied),
  );
  await leader.probePaths();
  assert.is((await leader.confirmLeadership()).term, before.term, "a probe of working paths changes nothing");
});

test.run();
