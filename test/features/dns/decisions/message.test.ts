import * as packet from "dns-packet";
import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createResponder } from "../../../../src/features/dns/controller/server.ts";
import {
  type Reply,
  rcodes,
  readQuery,
  writeError,
  writeReply,
} from "../../../../src/features/dns/decisions/wire.ts";
import { opt, query, queryBytes } from "./query.ts";

const reply = (answers: number): Reply => ({
  ...{ rcode: rcodes.ok, isOurs: true, authorities: [], additionals: [] },
  answers: Array.from({ length: answers }, (_, i) => ({
    ...{ type: "A" as const, name: "app-redis.flotilla", ttl: 1, data: `192.0.2.${i}` },
  })),
});

const udp = (asked: ReturnType<typeof query>, answers: Reply) =>
  packet.decode(writeReply(asked, answers, "udp"));

test("a query is read, in lower case, and its question repeated to the letter", () => {
  const asked = query("aPP-Redis.FLOTILLA", "SRV");
  assert.equal(asked.labels, ["app-redis", "flotilla"]);

  const { type, class: klass, id, wantsRecursion, edns } = asked;
  assert.equal([type, klass, id, wantsRecursion, edns], [33, 1, 4711, true, undefined]);

  const answer = udp(asked, reply(1));
  assert.equal(
    answer.questions?.map(({ name, type }) => [name, type]),
    [["aPP-Redis.FLOTILLA", "SRV"]],
  );

  const { flag_qr, flag_aa, flag_ra, flag_rd } = answer;
  assert.equal([answer.id, flag_qr, flag_aa, flag_ra, flag_rd], [4711, true, true, false, true]);
  assert.is(answer.additionals?.length, 0);
});

test("EDNS is answered to those who know it, and a later version refused", () => {
  const asked = query("a.flotilla", "A", { additionals: [opt(4096)] });
  assert.equal(asked.edns, { size: 4096, version: 0 });

  const [record] = udp(asked, reply(1)).additionals ?? [];
  assert.is(record?.type === "OPT" && record.udpPayloadSize, 1232);

  const later = udp(query("a.flotilla", "A", { additionals: [opt(4096, 1)] }), reply(1));
  const [bad] = later.additionals ?? [];
  assert.is(bad?.type === "OPT" && bad.extendedRcode, 1);
  assert.is(later.answers?.length, 0);
});

test("what does not fit is cut, and TCP carries all of it", () => {
  const sizes = (count: number, more = {}) => {
    const bytes = writeReply(query("app-redis.flotilla", "A", more), reply(count), "udp");
    const { flag_tc, answers } = packet.decode(bytes);
    return [bytes.length <= 512, flag_tc, answers?.length];
  };

  assert.equal(sizes(10), [true, false, 10]);
  assert.equal(sizes(20), [true, true, 0]);
  assert.equal(sizes(20, { additionals: [opt(1400)] }), [false, false, 20]);
  assert.equal(sizes(60, { additionals: [opt(65_535)] })[1], true);

  const whole = packet.decode(writeReply(query("app-redis.flotilla"), reply(60), "tcp"));
  assert.equal([whole.flag_tc, whole.answers?.length], [false, 60]);

  const short = udp(query("app-redis.flotilla"), { ...reply(10), additionals: reply(20).answers });
  assert.equal([short.flag_tc, short.answers?.length, short.additionals?.length], [false, 10, 0]);
});

test("what is no query is dropped, and a query that cannot be read is told so", () => {
  const kindOf = (bytes: Buffer) => {
    const incoming = readQuery(bytes);
    return incoming.kind === "faulty" ? incoming.rcode : incoming.kind;
  };

  const withByte = (at: number, value: number) => {
    const bytes = queryBytes("a.flotilla");
    bytes[at] = value;
    return bytes;
  };

  assert.is(kindOf(Buffer.alloc(11)), "drop");
  assert.is(kindOf(Buffer.alloc(2_000)), "drop");
  assert.is(kindOf(withByte(2, 0x80)), "drop", "a response");
  assert.is(kindOf(withByte(2, 0x28)), rcodes.unsupported, "an update");
  assert.is(kindOf(withByte(5, 2)), rcodes.malformed, "two questions");
  assert.is(kindOf(withByte(12, 0xc0)), rcodes.malformed, "a pointer");
  assert.is(kindOf(queryBytes("a.flotilla").subarray(0, 20)), rcodes.malformed, "half a name");

  const glue = { additionals: [...reply(1).answers] };
  assert.is(kindOf(queryBytes("a.flotilla", "A", glue)), rcodes.malformed, "a record that is no OPT");
  assert.is(packet.decode(writeError(7, rcodes.malformed)).id, 7);
});

/** Queries with a few bytes of them changed come further than any bytes. */
const nearly = fc
  .tuple(
    fc.constantFrom("app-redis.flotilla", "_redis._tcp.x.flotilla", "example.org", "."),
    fc.boolean(),
    fc.array(fc.tuple(fc.nat(80), fc.nat(255)), { maxLength: 4 }),
    fc.nat(90),
  )
  .map(([name, hasOpt, changes, cut]) => {
    const bytes = queryBytes(name, "A", hasOpt ? { additionals: [opt(1232)] } : {});
    for (const [at, value] of changes) bytes[at % bytes.length] = value;
    return cut > 60 ? bytes.subarray(0, cut) : bytes;
  });

test("whatever is sent, nothing throws, and an answer is one to that query", async () => {
  let asked = 0;
  const respond = createResponder({
    ...{ host: "", port: 0, admit: () => true },
    answer: async () => {
      asked++;
      return reply(3);
    },
  });

  await fc.assert(
    fc.property(fc.oneof(fc.uint8Array({ maxLength: 1_300 }), nearly), async (given) => {
      const bytes = Buffer.from(given);
      const answer = await respond(bytes, "192.0.2.1", "udp");
      if (!answer) return;

      assert.equal(answer.subarray(0, 2), bytes.subarray(0, 2));
      assert.ok((answer[2] ?? 0) & 0x80);
      assert.ok(answer.length <= 1_232);
    }),
    { numRuns: 3_000 },
  );

  assert.ok(asked > 0, "some of it was a query");
});

test.run();
