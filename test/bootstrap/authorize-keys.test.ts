import { spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Duplex } from "node:stream";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { authorizeKeys } from "../../src/bootstrap/run-steps.ts";
import { createLifetime } from "../../src/core/machine/ssh/lifetime.ts";
import type { Connection } from "../../src/core/machine/ssh/ssh.ts";
import { systemClock } from "../../src/util/clock.ts";

const home = mkdtempSync(join(tmpdir(), "flotilla-"));
test.after(() => rmSync(home, { recursive: true }));

/** The real scripts in a local shell, whose home is ours. */
function connection(): Connection {
  const exec = (command: string, opened: (error: undefined, channel: Duplex) => void) => {
    const child = spawn("sh", ["-c", command], { env: { ...process.env, HOME: home } });
    const channel = new Duplex({
      emitClose: false,
      read() {},
      write: (chunk, _encoding, done) => void child.stdin.write(chunk, done),
      final: (done) => void child.stdin.end(done),
    });
    child.stdout.on("data", (chunk) => channel.push(chunk));
    child.on("close", (exitCode) => channel.emit("close", exitCode));
    opened(undefined, Object.assign(channel, { stderr: child.stderr }));
  };
  const client = { exec } as unknown as Connection["client"];
  return { client, user: "ops", at: "m1", clock: systemClock, life: createLifetime(), limitSilence() {} };
}

test("the keys of others stay as they are, byte for byte, in whatever encoding their comments are", async () => {
  const file = join(home, ".ssh/authorized_keys");
  const others = Buffer.from("ssh-ed25519 AAAA1 M\xfcller\r\nssh-ed25519 AAAA2 J\xc3\xbcrgen\n", "latin1");
  mkdirSync(join(home, ".ssh"));
  writeFileSync(file, others);
  const keys = [{ key: "ssh-ed25519 AAAA3", comment: "flotilla harbour m1" }];
  await authorizeKeys(connection(), keys);
  const added = Buffer.from("ssh-ed25519 AAAA3 flotilla harbour m1\n");
  assert.is(readFileSync(file, "latin1"), Buffer.concat([others, added]).toString("latin1"));
});

test.run();
