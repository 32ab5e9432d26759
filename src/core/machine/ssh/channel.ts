// One SSH connection carries several channels: commands, SFTP, and streams to a socket or a port of the machine. This
// file opens each kind with a time limit. sshd allows only a few sessions at once, so a command waits for a free one,
// and an abandoned channel is always closed.

import type { Duplex, Readable } from "node:stream";
import type { ClientChannel, SFTPWrapper } from "ssh2";
import { sleep } from "../../../util/clock.ts";
import { FlotillaError, hasCode } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { scaleTimeout, withDeadline } from "./lifetime.ts";
import { asRoot, type LoginOutput, loginCommand, pipeThroughSudo, skipLoginOutput } from "./shell.ts";
import type { Connection } from "./ssh.ts";

type Opened<T> = (error: Error | undefined, channel: T) => void;

/** Long, because a request cannot be repeated: its command may still start. A dead connection ends by its own timeout. */
const openLimitMs = 20_000;

/** A leader holds three sessions (the lease, shutdowns, and D-Bus or SFTP), and commands need a fourth. */
export const sessionsMin = 4;

/** How long a command waits if sshd allows no more sessions now (MaxSessions), and how often it tries again. */
const turnLimitMs = 5_000;
const turnTryMs = 50;

/** The channel of a command. Its streams carry only the command's own output. */
export type CommandChannel = ClientChannel & { readonly login: LoginOutput };

/** Starts a command; its channel carries stdin and stdout. Rejects with "channel-refused", "timeout" or the connection's end. */
export async function openCommand(connection: Connection, argv: readonly string[]): Promise<CommandChannel> {
  const { at, client, clock } = connection;
  const piped = pipeThroughSudo(argv);
  const command = loginCommand(piped.argv);

  const start = (opened: Opened<CommandChannel>) =>
    client.exec(command, (error, channel) =>
      // Not after an await: the first output may be in the same packet as the confirmation.
      opened(error, channel && Object.assign(channel, { login: skipLoginOutput(channel, channel.stderr) })),
    );

  const untilMs = clock.now() + scaleTimeout(turnLimitMs, connection);
  do {
    try {
      const channel = neverThrowing(await open(connection, "exec", start));
      if (piped.input) channel.write(piped.input);
      return channel;
    } catch (error) {
      if (!isFull(error)) throw error;
      await sleep(clock, turnTryMs);
    }
  } while (clock.now() <= untilMs);

  throw new FlotillaError(
    "channel-refused",
    `sshd has reached its session limit: MaxSessions in sshd_config must be at least ${sessionsMin}, and more while long commands run`,
    { at, hint: "set `MaxSessions 10` in sshd_config" },
  );
}

/** Gives up a command. ssh2's `destroy` alone would keep the session open while input is waiting to be sent. */
export function closeCommand(channel: CommandChannel): void {
  // A channel of the system's ssh has no such method.
  if (channel.writableLength > 0) {
    channel.close?.();
  }

  channel.destroy();
}

/** For a channel that has ended or timed out: "login-failed" if its command never started, whatever the exit status. */
export function loginFailure({ login }: CommandChannel, connection: Connection): FlotillaError | undefined {
  if (login.hasStarted()) return undefined;

  const { at, life } = connection;
  if (life.reason) return life.reason;

  const hint = "check the SSH user's password expiry, login shell and shell startup files";
  const message = `the login shell exits or hangs before it runs a command: ${login.text() || "no output"}`;
  return new FlotillaError("login-failed", message, { at, hint });
}

/** SSH_OPEN_CONNECT_FAILED: for a session sshd says so only if there are too many. */
const isFull = (error: unknown): boolean =>
  error instanceof FlotillaError && (error.cause as { reason?: unknown } | undefined)?.reason === 2;

/** A stream to a unix socket of the machine. sshd may forbid it: "channel-refused". */
async function openSocket(connection: Connection, path: string): Promise<ClientChannel> {
  const start = (opened: Opened<ClientChannel>) =>
    connection.client.openssh_forwardOutStreamLocal(path, opened);

  return neverThrowing(await open(connection, `socket ${path}`, start));
}

/** A stream to a port of the machine's 127.0.0.1, which sshd connects to. sshd may forbid it: "channel-refused". */
export async function openTcp(connection: Connection, port: number): Promise<ClientChannel> {
  const start = (opened: Opened<ClientChannel>) =>
    connection.client.forwardOut("127.0.0.1", 0, "127.0.0.1", port, opened);

  return neverThrowing(await open(connection, `port ${port}`, start));
}

/** SFTP. If its server ends, so does the connection. */
export async function openSftp(connection: Connection): Promise<SFTPWrapper> {
  const sftp = await open<SFTPWrapper>(connection, "sftp", (opened) => connection.client.sftp(opened));

  const lost = () =>
    connection.life.end(
      new FlotillaError("sftp-closed", "the SFTP session was closed", { at: connection.at }),
    );

  return sftp.on("error", lost).on("end", lost).on("close", lost);
}

/** The last 2 KiB of a stream, for error messages. It reads everything, so that the other side never blocks. */
export function tailOf(stream: Readable): () => string {
  let tail = Buffer.alloc(0);
  stream.on("data", (chunk: Buffer) => {
    tail = Buffer.concat([tail, chunk]).subarray(-2_048);
  });
  return () => tail.toString("utf8").trim();
}

function open<T extends ClientChannel | SFTPWrapper>(
  connection: Connection,
  what: string,
  start: (opened: Opened<T>) => void,
): Promise<T> {
  const { at, clock, life } = connection;
  const opening = new Promise<T>((resolve, reject) => {
    if (life.reason) throw life.reason;

    start((error, channel) => {
      if (!error) {
        resolve(channel);
      } else {
        reject(
          life.reason ?? new FlotillaError("channel-refused", `cannot open ${what}`, { at, cause: error }),
        );
      }
    });
  });

  const limitMs = scaleTimeout(openLimitMs, connection);
  return withDeadline(life.during(opening), { clock, limitMs, what: `opening ${what}`, at }, discard);
}

/** An abandoned channel would count towards MaxSessions for as long as the connection lasts. */
function discard(channel: ClientChannel | SFTPWrapper): void {
  if ("stderr" in channel) neverThrowing(channel).resume().destroy();
  else channel.on("error", () => {}).end();
}

/** An error on a channel also ends it. An "error" event without a listener would end the process. */
function neverThrowing<T extends ClientChannel>(channel: T): T {
  channel.stderr.on("error", () => {});
  return channel.on("error", () => {});
}

/** systemd's own socket. It needs no dbus-daemon, and only root may use it. */
const privateSocket = "/run/systemd/private";
const bridge = "systemd-stdio-bridge";

/** The bridge ends at once while PID 1 does not listen, as during daemon-reexec. So this waits some 8 s for PID 1. */
export const bridgeCommand = [
  "sh",
  "-c",
  shellScript("core/machine/ssh/bridge.sh", { BRIDGE: bridge, PRIVATE_SOCKET: privateSocket }).trimEnd(),
];

/** A stream to systemd's D-Bus with root's rights: forwarded if possible, else through systemd-stdio-bridge. */
export async function openBusChannel(connection: Connection): Promise<Duplex | CommandChannel> {
  if (connection.user === "root") {
    try {
      return await openSocket(connection, privateSocket);
    } catch (error) {
      // Hardened machines forbid forwarding (AllowStreamLocalForwarding), or PID 1 does not listen just now.
      if (!hasCode(error, "channel-refused")) throw error;
    }
  }

  const channel = await openCommand(connection, asRoot(connection.user, bridgeCommand));
  const stderr = tailOf(channel.stderr);
  channel.on("exit", (code) => {
    const message = `${bridge} exited with status ${code}: ${stderr()}`;
    connection.life.end(new FlotillaError("dbus-closed", message, { at: connection.at }));
  });

  return channel;
}

/** Longer than any line of the session: a path of 4,096 bytes and its unit. */
export const lineBytesMax = 8_192;

/** Calls `onLine` for each line without its end, and `onTooLong` once instead of buffering without limit. Returns a function that stops. */
export function readLines(
  stream: Readable,
  onLine: (line: string) => void,
  onTooLong: () => void,
): () => void {
  let rest: Buffer = Buffer.alloc(0);

  const onData = (chunk: Buffer): void => {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    for (let end = rest.indexOf(10); end >= 0 && end <= lineBytesMax; end = rest.indexOf(10)) {
      onLine(rest.toString("utf8", 0, end));
      rest = rest.subarray(end + 1);
    }

    if (rest.length <= lineBytesMax) return;
    rest = Buffer.alloc(0);
    onTooLong();
  };

  stream.on("data", onData);
  return () => void stream.off("data", onData);
}
