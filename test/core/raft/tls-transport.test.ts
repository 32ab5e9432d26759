import { once } from "node:events";
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { announce } from "../../../src/core/raft/announcement.ts";
import { Message, MessageType } from "../../../src/core/raft/engine.ts";
import { encodeFrame } from "../../../src/core/raft/frame.ts";
import { encodeMessage } from "../../../src/core/raft/message.ts";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { createAuthority } from "./certificates.ts";
import { addressOf, createLoopback, host, leaderOf, until } from "./loopback.ts";

const loopback = await createLoopback();
const { authority, seat, openSeat, transportOf } = loopback;
test.after(() => loopback.close());

test("three members agree; one leader after another dies; a fourth joins and one is removed", async () => {
  const seats = await Promise.all(["m1", "m2", "m3"].map((name) => seat(name)));
  await loopback.found(seats);

  const opened = new Map<string, Awaited<ReturnType<typeof openSeat>>>();
  for (const at of seats) opened.set(at.id, await openSeat(at));

  const members = () => [...opened.values()].map(({ member }) => member);
  const written: string[] = [];

  const write = async (text: string) => {
    await (await leaderOf(members())).propose(text);
    written.push(text);
  };

  for (let n = 0; n < 20; n++) await write(`first ${n}`);
  for (let round = 0; round < 2; round++) {
    const leader = await leaderOf(members());
    opened.delete(leader.id);
    await leader.close();
    await write(`after ${round}`);
    opened.set(leader.id, await openSeat(seats.find((at) => at.id === leader.id)!));
  }

  const follower = members().find((member) => member.status().role === "follower")!;
  const refused = await follower.propose("x").catch((error) => error);
  assert.is(refused.code, "not-leader");

  const old = await leaderOf(members());
  await until("all to be up", () => members().every(({ id }) => old.health(id)?.status === "up"));
  await old.transferLeadership();
  assert.is.not((await leaderOf(members())).id, old.id);

  // A log that is compacted already: the joiner needs a snapshot, and is promoted by itself.
  for (let n = 0; n < 300; n++) await write(`${n} ${"x".repeat(100)}`);
  const fourth = await seat("m4");
  opened.set(fourth.id, await openSeat(fourth));
  await (await leaderOf(members())).addLearner(fourth.id, addressOf(fourth));
  await until("the promotion", () => opened.get(fourth.id)!.member.status().voters.includes(fourth.id));

  const leader = await leaderOf(members());
  const gone = seats.find(({ id }) => id !== leader.id)!;
  let isTold = false;
  await until("all to have caught up", () => members().every(({ id }) => leader.health(id)?.status === "up"));
  await opened.get(gone.id)!.member.close();
  await until("its absence", () => leader.health(gone.id)?.status === "down");
  opened.set(gone.id, await openSeat(gone));
  await until("it is back, with nothing to catch up with", () => leader.health(gone.id)?.status === "up");
  await opened.get(gone.id)!.member.close();
  opened.delete(gone.id);
  await write("without one");
  await until("its absence", () => leader.health(gone.id)?.status === "down");
  assert.is(leader.health(gone.id)?.lag, 1);
  assert.is(
    members()
      .find(({ id }) => id !== leader.id)!
      .health(gone.id),
    undefined,
  );

  await leader.remove(gone.id);
  await openSeat(gone, () => {
    isTold = true;
  });

  await until("word of its removal", () => isTold);

  await write("last");
  for (const [id, { items }] of opened) {
    await until(`${id} to catch up`, () => items.length === written.length && items.at(-1) === "last");
  }

  for (const { items } of opened.values()) assert.equal(items, written);
  await Promise.all(members().map((member) => member.close()));
});

test("a member that was away is told of its removal despite its revoked certificate, but not before the removal", async () => {
  const seats = await Promise.all(["r1", "r2", "r3"].map((name) => seat(name)));
  const [absent, ...others] = seats;
  await loopback.found(seats);

  const members = await Promise.all(others.map(async (at) => (await openSeat(at)).member));
  loopback.revoke(absent);

  let connections = 0;
  let isTold = false;
  const transport = transportOf(absent);

  await transport.open({
    connected: () => connections++,
    greeted: () => {},
    receive: () => true,
    gone: () => {},
    removed: () => (isTold = true),
  });

  transport.setPeers(new Map(others.map((at) => [at.id, addressOf(at)])));

  try {
    await until("repeated refusals", () => connections > 2 * others.length);
    assert.not(isTold);

    await (await leaderOf(members)).remove(absent.id);
    await until("word of its removal", () => isTold);
  } finally {
    await Promise.all([transport, ...members].map((each) => each.close()));
  }
});

test("who has a certificate of another authority, or of another member, is not heard", async () => {
  const at = await seat("n1");
  const heard: string[] = [];
  const greeted: string[] = [];
  const log: string[] = [];
  const transport = transportOf(at, (_, message) => log.push(message));

  await transport.open({
    greeted: (id) => greeted.push(id),
    receive: ({ from }) => heard.push(from) > 0,
    unreachable: () => {},
    gone: () => {},
    snapshotSent: () => {},
    removed: () => {},
  });

  await once(connect(at.port, host).end().resume(), "close");
  const foreign = await seat("n2", await (await createAuthority()).issue("n2"));
  const disguised = await seat("n3", await authority.issue("n4"));
  const honest = await seat("n5");
  assert.equal(log, [], "a connection test is no fault");

  connect(at.port, host).end("this is not TLS\n").resume();
  await until("the refusal", () => log.some((line) => line.includes("rejected a peer")));

  const senders = [foreign, disguised, honest].map((sender) => transportOf(sender));
  for (const sender of senders) sender.setPeers(new Map([[at.id, addressOf(at)]]));

  await until("the honest one", () => {
    for (const [n, { id: from }] of [foreign, disguised, honest].entries()) {
      senders[n]!.send(new Message({ type: MessageType.MsgHeartbeat, from, to: at.id, term: 1 }));
    }

    return heard.length > 3;
  });

  assert.equal([...new Set(heard)], [honest.id]);
  assert.equal([...new Set(greeted)], [honest.id]);
  assert.ok(log.some((line) => line.includes("n3.")));
  await Promise.all([transport, ...senders].map((each) => each.close()));
});

test("what arrives within a moment is answered once", async () => {
  const [at, from] = [await seat("n7"), await seat("n8")];
  let heard = 0;
  const transport = transportOf(at);

  await transport.open({
    ...{ greeted: () => {}, receive: () => ++heard > 0, unreachable: () => {}, gone: () => {} },
    ...{ snapshotSent: () => {}, removed: () => {} },
  });

  const hello = { cluster: "c", from: from.id, to: at.id, address: addressOf(from), announced: announce() };
  const heartbeat = new Message({ type: MessageType.MsgHeartbeat, from: from.id, to: at.id, term: 1 });

  const socket = connectTls({
    ...from.credentials,
    host,
    port: at.port,
    checkServerIdentity: () => undefined,
  });

  let answered = 0;
  socket.on("data", ({ length }) => (answered += length));
  await once(socket, "secureConnect");
  socket.write(encodeFrame(JSON.stringify(hello)));

  for (let n = 1; n <= 10; n++) {
    socket.write(encodeFrame(encodeMessage(heartbeat)));
    await until("it to be heard", () => heard === n);
  }

  await until("an answer", () => answered > 0);
  assert.ok(answered < heard, `${answered} answers to ${heard} messages`);

  socket.destroy();
  await transport.close();
});

test("a member whose address is none is as one that is down: the log may say so for good", async () => {
  const transport = transportOf(await seat("n9"));
  const missed: string[] = [];
  await transport.open({
    ...{ greeted: () => {}, receive: () => true, unreachable: (id) => missed.push(id), gone: () => {} },
    ...{ snapshotSent: () => {}, removed: () => {} },
  });

  transport.setPeers(new Map([["n10.0", "bar"]]));
  transport.send(new Message({ type: MessageType.MsgHeartbeat, from: "n9.0", to: "n10.0", term: 1 }));
  await transport.close();
  assert.equal(missed, ["n10.0"]);
});

test("it closes at once, also while somebody is only about to say who it is", async () => {
  const at = await seat("n6");
  const transport = transportOf(at);
  await transport.open({
    ...{ greeted: () => {}, receive: () => true, unreachable: () => {}, gone: () => {} },
    ...{ snapshotSent: () => {}, removed: () => {} },
  });

  const silent = connect(at.port, host);
  await once(silent, "connect");
  await sleep(systemClock, 100);

  let isClosed = false;
  void transport.close().then(() => {
    isClosed = true;
  });

  try {
    await until("it to be closed", () => isClosed);
  } finally {
    silent.destroy();
  }
});

test.run();
