import { spawnSync } from "node:child_process";
import { Duplex, PassThrough } from "node:stream";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createLifetime } from "../../../../src/core/machine/ssh/lifetime.ts";
import { checkHealth } from "../../../../src/features/health/scripts.ts";
import { callHook } from "../../../../src/features/replica-sets/scripts.ts";
import { systemClock } from "../../../../src/util/clock.ts";

/** Runs the command on this host, once its input is complete. */
function exec(command, opened) {
  const input = [];
  const channel = new Duplex({
    read: () => {},
    write: (chunk, _, done) => done(void input.push(chunk)),
    final: (done) => {
      const { status, stdout, stderr } = spawnSync("sh", ["-c", command], { input: Buffer.concat(input) });
      channel.stderr.end(stderr);
      channel.push(stdout);
      done();
      setImmediate(() => channel.emit("close", status));
    },
  });

  opened(undefined, Object.assign(channel, { stderr: new PassThrough() }));
}

const connection = { client: { exec }, user: "root", at: "m1", clock: systemClock, life: createLifetime() };

test("a failed primary hook does not publish the replication secret", async () => {
  const call = { unit: "db@1.service", verb: "promote", epoch: 1, disk: "a", data: "b", secret: "hunter2" };
  const command = 'read -r secret; set -x; false "$secret"';
  assert.match(
    await callHook(connection, { ...call, command }).catch(String),
    /failed: \+ false \*\*\* promote$/,
  );
});

test("a failed health check does not publish its arguments and variables", async () => {
  const reasonOf = async (command) =>
    (await checkHealth(connection, { kind: "exec", command }, 60_000)).reason;
  assert.is(await reasonOf("false -a hunter2 postgres://app:hunter2@localhost/app"), "false: exit status 1");
  assert.is(await reasonOf("PGPASSWORD=hunter2 false"), "the command: exit status 1");
});

test.run();
