import { connect } from "node:net";
import type { Duplex } from "node:stream";
import { runScript } from "../../core/machine/script.ts";
import { openCommand, tailOf } from "../../core/machine/ssh/channel.ts";
import { runCommand } from "../../core/machine/ssh/exec.ts";
import { withDeadline } from "../../core/machine/ssh/lifetime.ts";
import { asRoot } from "../../core/machine/ssh/shell.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import { shellScript } from "../../util/shell-script.ts";
import type { Run } from "../run.ts";
import { runStep } from "../run-steps.ts";
import { type Firewall, parseFirewall } from "./firewall.ts";
import type { Path } from "./paths.ts";

/** Long enough for TCP to repeat a lost packet twice. */
const CONNECT_LIMIT_S = 5;
const LISTEN_LIMIT_MS = 30_000;

/** The result of trying a path. `error` is undefined if it works. The addresses are those that a firewall sees, if known. */
export interface Attempt {
  readonly error: string | undefined;
  readonly source?: string | undefined;
  readonly destination?: string | undefined;
}

export const readFirewall = async (connection: Connection): Promise<Firewall> =>
  parseFirewall(await runStep(connection, shellScript("bootstrap/network/firewall.sh")));

export interface Listeners {
  /** For each address: `listening`, or the error. */
  readonly states: readonly string[];
  /** Resolves when the ports are free again. */
  close(): Promise<void>;
}

/** Listens on the machine at each `[HOST:]PORT`. The listeners also end with the connection. */
export async function listenOn(connection: Connection, addresses: readonly string[]): Promise<Listeners> {
  const { user, clock, life, at } = connection;
  const script = shellScript("bootstrap/network/listen.sh");
  const channel = await openCommand(connection, asRoot(user, ["bash", "-c", script, "bash", ...addresses]));
  const stderr = tailOf(channel.stderr);
  const closed = new Promise<void>((resolve) => channel.once("close", resolve));
  const ready = new Promise<string[]>((resolve, reject) => {
    let output = "";
    channel.on("data", (chunk: Buffer) => {
      output += chunk;
      if (output.endsWith("ready\n")) resolve(output.split("\n").slice(0, addresses.length));
    });
    void closed.then(() => reject(new FlotillaError("step-failed", `cannot listen: ${stderr()}`, { at })));
  });
  const inTime = <T>(work: Promise<T>): Promise<T> =>
    withDeadline(life.during(work), { clock, limitMs: LISTEN_LIMIT_MS, what: "the test of the ports", at });
  return {
    states: await inTime(ready),
    close: () => {
      channel.end();
      return inTime(closed);
    },
  };
}

/** Tries the paths that begin on the machine. */
export async function connectFrom(
  connection: Connection,
  paths: readonly Path[],
): Promise<[Path, Attempt][]> {
  const keyOf = ({ protocol, host, port }: Path): string => `${protocol}/${host}/${port}`;
  const { stdout, stderr } = await runScript(connection, {
    shell: "bash",
    text: shellScript("bootstrap/network/connect.sh", { LIMIT_S: CONNECT_LIMIT_S }),
    args: paths.map(keyOf),
    asUser: true,
  });
  const lines = stdout.split("\n").map((line) => line.split(" "));
  return paths.map((path) => {
    const [, source, ...words] = lines.find(([key]) => key === keyOf(path)) ?? [];
    if (source === undefined)
      throw new FlotillaError("step-failed", `no result for ${keyOf(path)}: ${stderr}`, {
        at: connection.at,
      });
    const result = words.join(" ");
    // Nothing listens on UDP yet, and only a query that arrives is refused.
    const isOpen = result === "open" || (path.protocol === "udp" && /refused/i.test(result));
    return [path, { error: isOpen ? undefined : result, source: source === "-" ? undefined : source }];
  });
}

/** Tries a path from the operator's host or the jump host. `login` leads the same way, so it shows the addresses. */
export async function connectFromOperator(
  { jump, clock }: Pick<Run, "jump" | "clock">,
  { host, port }: Path,
  login: Connection,
): Promise<Attempt> {
  const stream: Duplex = jump ? await jump.dial({ kind: "http", host, port }) : connect({ host, port });
  const error = await new Promise<string | undefined>((resolve) => {
    stream.once(
      "close",
      clock.after(CONNECT_LIMIT_S * 1000, () => resolve("timed out")),
    );
    stream.on("error", (cause: NodeJS.ErrnoException) =>
      resolve(cause.code === "ECONNREFUSED" ? "connection refused" : describeError(cause)),
    );
    // A tunnel does not report the connection, but its end: every listener closes a connection that has sent nothing.
    stream
      .once(jump ? "end" : "connect", () => resolve(undefined))
      .resume()
      .end();
  }).finally(() => stream.destroy());
  if (error === undefined) return { error };
  const { stdout } = await runCommand(login, ["printenv", "SSH_CONNECTION"]);
  const [source, , destination] = stdout.trim().split(" ");
  return { error, source: source || undefined, destination };
}
