import { spawn } from "node:child_process";
import { Duplex, Readable } from "node:stream";
import { createLifetime } from "../../../../src/core/machine/ssh/lifetime.ts";
import { systemClock } from "../../../../src/util/clock.ts";

/** A connection whose commands run on this host as sshd would run them: through a login shell, and `maxSessions` at a time. */
export function localLogin({
  shell = "sh",
  env = {},
  user = "root",
  maxSessions = 10,
  clock = systemClock,
} = {}) {
  const life = createLifetime();
  let sessions = 0;

  const exec = (command, opened) => {
    if (sessions >= maxSessions) return opened(Object.assign(new Error("open failed"), { reason: 2 }));

    sessions++;

    const child = spawn(shell, ["-c", command], {
      env: { PATH: process.env.PATH, SSH_CLIENT: "127.0.0.1 1 22", ...env },
    });

    life.onEnd(() => {
      child.stdin.end();
      child.kill();
    });

    const channel = new Duplex({
      emitClose: false,
      read() {},
      write: (chunk, _encoding, done) => void child.stdin.write(chunk, done),
      final: (done) => void child.stdin.end(done),
    });

    const stderr = new Readable({ read() {} });
    child.stdin.on("error", () => {});
    child.stdout.on("data", (chunk) => channel.push(chunk));
    child.stderr.on("data", (chunk) => stderr.push(chunk));

    child.on("close", (exitCode) => {
      sessions--;
      setImmediate(() => channel.emit("close", exitCode));
    });
    opened(undefined, Object.assign(channel, { stderr }));
  };

  return { client: { exec }, user, at: "m1", clock, life, limitSilence() {} };
}
