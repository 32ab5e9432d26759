import { Duplex } from "node:stream";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { registerOverPrepared } from "../../../src/core/machine/registration.ts";
import { createLifetime } from "../../../src/core/machine/ssh/lifetime.ts";
import { sleep } from "../../../src/util/clock.ts";
import { FlotillaError } from "../../../src/util/error.ts";
import { createVirtualClock } from "../../tools/sim/clock.ts";

const inventory = `hello 100 ${"a".repeat(36)} ${"b".repeat(32)}\nend\n`;

/** The prepared session answers after `preparedMs`. A new login takes a second. */
async function compete(preparedMs, { failsLogin = false, answer = inventory } = {}) {
  const clock = createVirtualClock();
  const sent = [];

  const connection = (at, answerMs) => {
    const write = (line, _encoding, done) => {
      if (String(line) === "clock\n") return done();

      sent.push(`${at}: ${String(line).trim()}`);
      clock.after(answerMs, () => channel.push(answer));
      done();
    };

    const channel = new Duplex({ read() {}, write });
    return { at, clock, channel, life: createLifetime(), stderr: () => "" };
  };

  const logins = [];

  const logIn = async (signal) => {
    logins.push(signal);
    await sleep(clock, 1_000);
    if (failsLogin) throw new FlotillaError("machine-unreachable", "ECONNREFUSED");

    return connection("new", 10);
  };

  let seq = 0;
  const prepared = connection("prepared", preparedMs);
  const options = { cluster: "c", epoch: 7, nextSeq: () => ++seq, clock };

  const winner = registerOverPrepared(prepared, logIn, options, new AbortController().signal).then(
    ({ connection }) => connection.at,
    ({ code }) => code,
  );

  for (let ms = 0; ms < 10_000; ms += 100) {
    await new Promise(setImmediate);
    await clock.advance(ms);
  }

  return { winner: await winner, sent, logins: logins.map(({ aborted }) => aborted), prepared };
}

test("a punctual prepared session causes no other login, even if it is refused", async () => {
  const accepted = await compete(300);
  assert.equal([accepted.winner, accepted.logins], ["prepared", []]);

  const refused = await compete(300, { answer: "refused epoch 8 1\n" });
  assert.equal([refused.winner, refused.logins], ["session-epoch", []]);
});

test("a new login that replaces a silent one registers with a higher number", async () => {
  const { winner, sent, prepared } = await compete(8_000);
  assert.is(winner, "new");
  assert.equal(sent, ["prepared: c 7 1", "new: c 7 2"]);
  assert.ok(prepared.life.reason);
});

test("a late prepared session still wins if the new login is later or fails", async () => {
  for (const { winner, sent, logins } of [await compete(1_800), await compete(8_000, { failsLogin: true })]) {
    assert.is(winner, "prepared");
    assert.equal(sent, ["prepared: c 7 1"]);
    assert.equal(logins, [true]);
  }
});

test.run();
