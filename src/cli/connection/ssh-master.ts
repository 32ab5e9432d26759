// A connection through the system's ssh. It supports only commands, which is all that bootstrap needs.
// Its processes are detached, because steps that have begun must finish after Ctrl-C.

import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { createInterface } from "node:readline";
import { Duplex } from "node:stream";
import { Client } from "ssh2";
import { createLifetime, type Lifetime } from "../../core/machine/ssh/lifetime.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import { sleep, systemClock } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import { shellScript } from "../../util/shell-script.ts";
import { tell } from "../output/terminal.ts";
import { SSH_FAILED } from "./machine-ssh.ts";
import { notStarted } from "./system-ssh.ts";

interface MasterOptions extends Pick<Connection, "user" | "at" | "patienceMs"> {
  readonly args: readonly string[];
  readonly socket: string;
  readonly signal: AbortSignal;
  readonly limitMs: number;
  /** What a proxy prints is shown at once, because it may wait for the user to sign in. */
  readonly hasProxy: boolean;
  /** Receives the fingerprints of the keys that the machine rejects. */
  readonly rejectedKeys: Set<string>;
  /** The error for a login that has failed with this output. */
  explain(stderr: string, isKeyRejected: boolean): FlotillaError;
}

const POLL_MS = 10;
const LINES_MAX = 20;

/** Logs in. `keyFile` is the key that the machine accepted, or its comment if only the agent has it. */
export async function openMaster(
  options: MasterOptions,
): Promise<{ readonly connection: Connection; readonly keyFile: string | undefined }> {
  const { args, socket, signal, limitMs, user, at, patienceMs } = options;
  const clock = systemClock;
  const script = shellScript("cli/connection/ssh-master.sh");
  const words = ["-M", "-N", "-S", socket, "-o", "LogLevel=DEBUG1", ...args];
  const master = spawn("/bin/sh", ["-c", script, "sh", ...words], { detached: true });
  const life = createLifetime();

  life.onEnd(() => master.stdin.destroy());
  let keyFile: string | undefined;
  let isKeyOffered = false;
  let offeredKey: string | undefined;
  let isAwaitingProxy = options.hasProxy;
  let lines: string[] = [];
  let { explain } = options;

  createInterface({ input: master.stderr }).on("line", (line) => {
    isKeyOffered ||= line.startsWith("debug1: Offering ");
    keyFile =
      /^debug1: Server accepts key: (.*?)(?:-cert\.pub)? \S+ (?:SHA256|MD5):/.exec(line)?.[1] ?? keyFile;

    if (offeredKey && line.startsWith("debug1: Authentications that can continue")) {
      options.rejectedKeys.add(offeredKey);
    }

    offeredKey = /^debug1: Offering public key: .*(?<!-CERT) (SHA256:\S+)/.exec(line)?.[1];

    isAwaitingProxy &&= !line.startsWith("debug1: Remote protocol version");
    if (/^(debug\d:|OpenSSH_|Warning: Permanently added|$)/.test(line)) {
      return;
    }

    lines = [...lines, line].slice(-LINES_MAX);

    // These two are ssh's own words for a proxy that has exited.
    if (isAwaitingProxy && !/^(kex_exchange_identification:|Connection closed by)/.test(line)) {
      tell(`${at}: ${line}`);
    }
  });

  master.on("error", (error) => life.end(notStarted(error)));
  master.on("close", () => life.end(explain(lines.join("; "), isKeyOffered && keyFile === undefined)));

  const untilMs = clock.now() + limitMs;
  while (!existsSync(socket)) {
    if (signal.aborted) life.end(new FlotillaError("aborted", "the connection attempt was aborted", { at }));
    if (clock.now() > untilMs) {
      life.end(
        new FlotillaError("machine-silent", `the SSH connection timed out after ${limitMs} ms`, { at }),
      );
    }

    await life.during(sleep(clock, POLL_MS));
  }

  explain = () => disconnected(at);

  const exec = (command: string, opened: (error: undefined, channel: Duplex) => void): void =>
    opened(undefined, openChannel(options, life, command));

  const limitSilence = (): never => {
    throw new FlotillaError("internal", "the timeout of the system's ssh cannot be changed", { at });
  };

  const client = Object.assign(new Client(), { exec });
  return { keyFile, connection: { client, user, at, clock, life, patienceMs, limitSilence } };
}

const disconnected = (at: string): FlotillaError =>
  new FlotillaError("machine-disconnected", "the SSH connection was closed", { at });

function openChannel({ socket, at }: MasterOptions, life: Lifetime, command: string): Duplex {
  // If the master is gone, ssh must not make a connection of its own without the pinned key.
  const shared = ["-F", "/dev/null", "-T", "-S", socket, "-o", "ProxyCommand=false"];

  const ssh = (...args: readonly string[]) =>
    spawn("ssh", [...shared, ...args], { detached: true }).on("error", (error) =>
      life.end(notStarted(error)),
    );

  const child = ssh("machine", command);
  const channel = new Duplex({
    autoDestroy: false,
    emitClose: false,
    read: () => {},
    write: (chunk, _encoding, done) => child.stdin.write(chunk, () => done()),
    final: (done) => child.stdin.end(() => done()),
    destroy: (error, done) => {
      child.kill();
      done(error);
    },
  });

  // A command need not read its input, and a failed write must not cut off its output.
  child.stdin.on("error", () => {});
  child.stdout.on("data", (chunk) => channel.push(chunk));

  child.on("close", (exitCode) => {
    if (exitCode !== SSH_FAILED) return void channel.emit("close", exitCode);

    // The partial output of a lost connection is no result.
    ssh("-O", "check", "machine").on("close", (status) => {
      if (status !== 0) life.end(disconnected(at));
      channel.emit("close", exitCode);
    });
  });

  return Object.assign(channel, { stderr: child.stderr });
}
