import { PassThrough } from "node:stream";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { runAsRoot } from "../../../../src/core/machine/ssh/exec.ts";
import { createLifetime } from "../../../../src/core/machine/ssh/lifetime.ts";
import type { Connection } from "../../../../src/core/machine/ssh/ssh.ts";
import { askResolver } from "../../../../src/features/dns/scripts.ts";
import { systemClock } from "../../../../src/util/clock.ts";

/** Commands never end, and every timeout expires at once. */
const hanging = (user: string, output = "<flotilla-output>") =>
  ({
    user,
    at: "m1",
    life: createLifetime(),
    clock: { ...systemClock, after: (_ms: number, run: () => void) => systemClock.after(0, run) },
    client: {
      exec: (_command: string, opened: (error: undefined, channel: PassThrough) => void) => {
        const channel = Object.assign(new PassThrough({ emitClose: false }), { stderr: new PassThrough() });
        opened(undefined, channel);
        channel.push(Buffer.from(output));
      },
    },
  }) as unknown as Connection;

const failureOf = (work: Promise<unknown>) =>
  work.then(
    () => "none",
    (error) => error.message,
  );

test("a timeout names the command, and never prints a script", async () => {
  for (const user of ["root", "ops"]) {
    const run = (...argv: string[]) => failureOf(runAsRoot(hanging(user), argv));
    assert.is(await run("sh", "-euc", "one\ntwo"), "a shell script: timed out after 30000 ms");
    assert.is(await run("systemctl", "reboot"), "systemctl reboot: timed out after 30000 ms");
  }

  assert.is(await failureOf(askResolver(hanging("root"))), "resolvectl is not responding");
});

test("a timeout before the command has started blames the login shell", async () => {
  assert.match(
    await failureOf(runAsRoot(hanging("root", "Code: "), ["true"])),
    /login shell .*hangs.*: Code:$/,
  );
});

test.run();
