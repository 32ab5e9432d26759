import { spawn } from "node:child_process";
import { once } from "node:events";
import { type Command, Option } from "commander";
import { createClient } from "../../api/client/client.ts";
import type { TokenView } from "../../api/routes/token.ts";
import { describeError } from "../../util/error.ts";
import { atLeast } from "../arguments/change-options.ts";
import { usageError } from "../exit.ts";
import { print, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { servePage } from "../status/page-server.ts";
import { createSecret } from "./token.ts";

interface Options {
  readonly role?: TokenView["role"];
  readonly open: boolean;
  readonly port?: number;
}

/** How long a token of the page is valid, and how long before its end the next one is made, in milliseconds. */
const TOKEN_MS = 60 * 60_000;
const RENEW_MS = 10 * 60_000;
/** How long the end of the command waits for the cluster, in milliseconds. */
const REVOKE_MS_MAX = 5_000;

interface PageToken {
  readonly name: string;
  readonly secret: string;
  readonly endsMs: number;
}

async function createToken({ client, clock }: Session, role: TokenView["role"]): Promise<PageToken> {
  const { secret, sha256 } = await createSecret();
  const name = `ui-${sha256.slice(0, 8)}`;
  const endsMs = clock.wall() + TOKEN_MS;
  await client.call("POST /v1/tokens", {
    body: { name, role, sha256, expires: new Date(endsMs).toISOString() },
  });
  return { name, secret, endsMs };
}

async function ui({ role, open, port = 0 }: Options, command: Command): Promise<void> {
  const session = await openSession(command);
  const { connection, clock, signal } = session;
  const own = connection.token;
  if (own !== undefined && role !== undefined)
    throw usageError(
      "--role cannot be used with --token-file",
      "with --token-file, the web UI has the role of that token",
    );
  let token = own === undefined ? createToken(session, role ?? "read") : undefined;
  const present = async (): Promise<string> => {
    const known = await token;
    if (known === undefined) return own ?? "";
    if (known.endsMs - clock.wall() > RENEW_MS) return known.secret;
    // Without a leader the one before is as good, until it ends.
    const next = createToken(session, role ?? "read").catch(() => known);
    token = next;
    if ((await next) !== known)
      await session.client.call("DELETE /v1/tokens/:name", { path: { name: known.name } });
    return (await next).secret;
  };
  // A closing terminal may send the signal more than once.
  process.on("SIGHUP", session.end);
  await token;
  try {
    const server = await servePage(connection, port, present);
    print(server.address);
    tell("Serving the web UI. Press Ctrl-C to stop.");
    if (open) openBrowser(server.address);
    if (!signal.aborted) await once(signal, "abort");
    server.end();
  } finally {
    const last = await token;
    if (last) await revoke(last, session, command);
  }
}

/** Ctrl-C has ended the session's requests, and its ssh: a tunnel needs another login. */
async function revoke({ name, endsMs }: PageToken, { connection }: Session, command: Command): Promise<void> {
  try {
    const signal = AbortSignal.timeout(REVOKE_MS_MAX);
    const { client } = connection.dial
      ? await openSession(command)
      : { client: createClient({ ...connection, signal }) };
    await client.call("DELETE /v1/tokens/:name", { path: { name } });
  } catch (error) {
    tell(
      `Warning: cannot revoke token ${name}, which expires at ${new Date(endsMs).toISOString()}: ${describeError(error)}`,
    );
  }
}

function openBrowser(address: string): void {
  const hasScreen = process.platform === "darwin" || process.env["DISPLAY"] || process.env["WAYLAND_DISPLAY"];
  if (!hasScreen) return void tell("No display was found. Open the URL above in a browser.");
  const opener = spawn(process.platform === "darwin" ? "open" : "xdg-open", [address], {
    stdio: "ignore",
    detached: true,
  });
  const failed = () => tell("Could not start a browser. Open the URL above manually.");
  opener.on("error", failed).on("exit", (code) => code && failed());
  opener.unref();
}

export function define(command: Command): void {
  command
    .addOption(
      new Option(
        "--role <role>",
        "read (the default): view only; operate: also change units; admin: full access",
      ).choices(["read", "operate", "admin"]),
    )
    .option("--port <port>", "port to listen on at 127.0.0.1 (default: any free port)", atLeast(1))
    .option("--no-open", "print the URL without opening a browser")
    .addHelpText(
      "after",
      `
Serves the web UI on a local port that only your user can access, and forwards
its requests to the cluster. The UI uses a temporary token, which is revoked
on exit. If you run this command on a remote host with --no-open --port 8080,
forward the port from your workstation:

  ssh -N -L 8080:127.0.0.1:8080 HOST`,
    )
    .action((options: Options, self: Command) => ui(options, self));
}
