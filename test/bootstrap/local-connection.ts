import { spawn } from "node:child_process";
import { Duplex } from "node:stream";
import { createLifetime } from "../../src/core/machine/ssh/lifetime.ts";
import type { Connection } from "../../src/core/machine/ssh/ssh.ts";
import { systemClock } from "../../src/util/clock.ts";

/** Runs the real scripts in a local shell, which the given command starts. */
export function localConnection(
  user: string,
  [program, ...args]: readonly [string, ...string[]],
): Connection {
  const exec = (command: string, opened: (error: undefined, channel: Duplex) => void) => {
    const child = spawn(program, [...args, "sh", "-c", command]);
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
  return { client, user, at: "m1", clock: systemClock, life: createLifetime(), limitSilence() {} };
}
