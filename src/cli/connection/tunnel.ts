// The API may be reachable only from inside the cluster's network. With --tunnel or a jump host, the client therefore
// logs in with the system's ssh, and carries its HTTP connections through that login. This file makes such a stream
// look like a socket to Node's HTTP client.

import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { Duplex, PassThrough } from "node:stream";
import { type Endpoint, formatEndpoint } from "../../api/client/endpoint.ts";
import type { Dial } from "../../api/client/sender.ts";
import type { Jump } from "../../bootstrap/run.ts";
import { commandLine, loginCommand, skipLoginOutput } from "../../core/machine/ssh/shell.ts";
import { FlotillaError } from "../../util/error.ts";
import { shellScript } from "../../util/shell-script.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { debug, readAnswer } from "../output/terminal.ts";
import { notStarted, ownDirectory, parseDestination, sshArguments, startSsh } from "./system-ssh.ts";

const POLL_MS = 10;

/** How much of ssh's output an error shows, in characters. */
const STDERR_MAX = 1_000;

/** Logs in with the first request. All connections share this login through ssh's multiplexing. */
export function tunnelDial(host: string, options: GlobalOptions, signal: AbortSignal): Dial {
  let opening: Promise<readonly string[]> | undefined;
  return async (endpoint) => {
    opening ??= openAskedLogin(host, options, signal);
    opening.catch(() => {
      opening = undefined;
    });
    return dialThrough(await opening, endpoint, signal);
  };
}

/** Logs in to the jump host of a cluster file. With `isTrusting`, ssh accepts an unknown host key without asking. */
export async function openJump(
  host: string,
  options: GlobalOptions,
  signal: AbortSignal,
  isTrusting: boolean,
): Promise<Jump> {
  const login = await openLogin(host, options, signal, isTrusting ? acceptNewHost : []);
  return {
    dial: (endpoint) => dialThrough(login, endpoint, signal),
    proxyCommand: commandLine(["ssh", "-W", "[%h]:%p", ...login.map((word) => word.replaceAll("%", "%%"))]),
  };
}

const acceptNewHost = ["-o", "StrictHostKeyChecking=accept-new"];

/** ssh asks about an unknown host key on the terminal. Without a terminal, `echo yes |` can answer, as with fleetctl. */
async function openAskedLogin(
  host: string,
  options: GlobalOptions,
  signal: AbortSignal,
): Promise<readonly string[]> {
  try {
    return await openLogin(host, options, signal);
  } catch (error) {
    const isRefused = error instanceof FlotillaError && /Host key verification failed/.test(error.message);
    if (!isRefused || (await readAnswer()) !== "yes") throw error;
    return openLogin(host, options, signal, acceptNewHost);
  }
}

/** Returns the arguments with which ssh uses the login. @throws FlotillaError `ssh-unreachable` with what ssh said */
async function openLogin(
  host: string,
  options: GlobalOptions,
  signal: AbortSignal,
  first: readonly string[] = [],
): Promise<readonly string[]> {
  const directory = ownDirectory();
  const control = join(directory, "c");
  const args = [...first, ...sshArguments(options, parseDestination(host), {}, directory)];
  debug(`ssh ${args.join(" ")}`);

  const master = startSsh(
    ["-M", "-N", "-S", control, "-o", "ControlPersist=no", ...args],
    ["ignore", "ignore", "pipe"],
    signal,
  );

  const words = collect(master.stderr);
  let end: FlotillaError | undefined;
  master.once("error", (error) => (end = notStarted(error)));
  master.once("close", () => (end ??= unreachable(host, words())));

  while (!existsSync(control)) {
    if (end) throw end;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }

  return ["-S", control, "-o", "ControlMaster=no", ...args];
}

function unreachable(destination: string, words: string): FlotillaError {
  const { user, host, port } = parseDestination(destination);
  const command = `ssh ${port ? `-p ${port} ` : ""}${user ? `${user}@` : ""}${host}`;

  return new FlotillaError(
    "ssh-unreachable",
    `SSH connection to ${destination} failed: ${words || "ssh exited"}`,
    {
      hint: `check that ${command} works; flotillactl uses the same SSH configuration`,
    },
  );
}

/** A connection to an endpoint as the far host sees it. @throws FlotillaError `tunnel-failed` */
async function dialThrough(
  login: readonly string[],
  endpoint: Endpoint,
  signal: AbortSignal,
): Promise<Duplex> {
  const isUnix = endpoint.kind === "unix";
  const where = isUnix
    ? []
    : ["-W", `${endpoint.host.includes(":") ? `[${endpoint.host}]` : endpoint.host}:${endpoint.port}`];

  const forwarder = shellScript("cli/connection/forward.sh");
  const command = isUnix ? [loginCommand(["sh", "-c", forwarder, "sh", endpoint.path])] : [];
  const child = startSsh([...where, ...login, ...command], ["pipe", "pipe", "pipe"], signal);
  const words = collect(child.stderr);
  const { stdin, stdout, stderr } = child;
  if (!stdin || !stdout || !stderr) throw notStarted("no pipes");

  const before = isUnix ? skipLoginOutput(stdout, stderr) : undefined;

  // A failed write is reported by the end of the connection.
  stdin.on("error", () => {});

  const failed = () =>
    new FlotillaError(
      "tunnel-failed",
      `cannot reach ${formatEndpoint(endpoint)} through the tunnel: ${words() || before?.text() || "the connection was closed"}`,
      {
        hint: "check that flotillad is running on that host, and that the SSH user is root or has sudo without a password",
      },
    );

  const ended = once(child, "close");
  const isReady = isUnix ? await Promise.race([readLine(stdout), ended.then(() => false)]) : true;
  if (!isReady) throw failed();

  // The stream ends only with ssh, whose exit status tells a failure from a closed connection.
  const readable = stdout.pipe(new PassThrough(), { end: false });
  // @ts-expect-error The types know only a pair of web streams, but Node also takes its own.
  const stream = Duplex.from({ readable, writable: stdin }).once("close", () => child.kill());
  void ended.then(([code]) => (code === 0 ? readable.end() : stream.destroy(failed())));
  return asSocket(stream);
}

/** Reads the first line, and leaves the rest in the stream. */
async function readLine(stdout: NodeJS.ReadableStream): Promise<true> {
  for (;;) {
    const byte = stdout.read(1);
    if (byte === null) await once(stdout, "readable");
    else if (byte.toString() === "\n") return true;
  }
}

function collect(stderr: NodeJS.ReadableStream | null): () => string {
  let words = "";
  stderr?.on("data", (chunk: Buffer) => {
    words = (words + chunk.toString("utf8")).slice(-STDERR_MAX);
  });
  return () => words.trim().replace(/\s*\r?\n\s*/g, "; ");
}

/** Methods of a socket that Node's HTTP calls, and that a plain stream does not have. */
interface SocketMethods {
  setKeepAlive(): void;
  setNoDelay(): void;
  setTimeout(ms: number, onTimeout?: () => void): void;
  ref(): void;
  unref(): void;
  destroySoon(): void;
}

/** Makes a stream usable as the socket of an HTTP request, with a timeout for silence. */
function asSocket(channel: Duplex): Duplex {
  let timer: NodeJS.Timeout | undefined;
  let limitMs: number | undefined;

  const restart = () => {
    clearTimeout(timer);
    if (limitMs) timer = setTimeout(() => channel.emit("timeout"), limitMs);
  };

  const words: SocketMethods = {
    setKeepAlive: () => {},
    setNoDelay: () => {},
    setTimeout: (ms, onTimeout) => {
      // Not earlier, because listening for data makes the stream flow, and HTTP must be the first listener.
      if (limitMs === undefined) channel.on("data", restart).on("close", () => clearTimeout(timer));
      limitMs = ms;
      if (onTimeout && ms > 0) channel.once("timeout", onTimeout);
      restart();
    },
    ref: () => {},
    unref: () => {},
    destroySoon: () => channel.end(),
  };

  return Object.assign(channel, words);
}
