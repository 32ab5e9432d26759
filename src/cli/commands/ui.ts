// `flotillactl ui` opens the web UI without giving the browser the cluster's credentials. The command serves the page
// on a port of 127.0.0.1, and forwards its API requests with a short-lived token. The browser gets only a key for that
// port. Start at `servePage`.

import { spawn } from "node:child_process";
import { randomBytes, timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { createServer, type IncomingMessage, type RequestOptions, type ServerResponse } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { endianness } from "node:os";
import { buffer, text } from "node:stream/consumers";
import { type Command, Option } from "commander";
import { createClient } from "../../api/client/client.ts";
import { refusal } from "../../api/client/connection-errors.ts";
import { type ClientOptions, createSender, openRequest } from "../../api/client/sender.ts";
import type { TokenView } from "../../api/contract/token.ts";
import { sleep } from "../../util/clock.ts";
import { describeError, hasCode } from "../../util/error.ts";
import { atLeast } from "../arguments/change-options.ts";
import { openAccess, type PageAccess, type PageToken } from "../connection/page-token.ts";
import { usageError } from "../exit.ts";
import { print, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";

/** The static files of the web UI, which need no key. */
const openPaths = ["/", "/page.css", "/page.js"];

/** What the page reads without a leader. No token can be created then, so these can use the operator's own credentials. */
const leaderlessPaths = /^\/v1\/(watch|peers|members|events\/stream\?after=[\d.]+)$/;

const passedHeaders = ["accept", "content-type", "idempotency-key", "if-none-match", "prefer"];

interface PageServer {
  /** The page's URL. The key is in the fragment, which browsers do not send. */
  readonly address: string;
  /** Ends the open requests, and answers all further ones with this message. */
  dismiss(why: string): void;
  end(): void;
}

/**
 * Serves the cluster's page and API on a port of 127.0.0.1, for this user alone. The browser only gets a key for this port. The
 * token that the cluster knows stays in this process. Only for a read that needs no leader may `token` return none, and the page is
 * then told that it has `role`.
 */
export async function servePage(
  connection: ClientOptions,
  port: number,
  token: PageAccess["secret"],
  role: TokenView["role"] = "read",
): Promise<PageServer> {
  const key = randomBytes(24).toString("base64url");
  const forward = createForwarder(connection);
  const open = new Set<ServerResponse>();
  let dismissal: string | undefined;

  const pass = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { method, url: path = "/", headers: given } = request;
    const isOpen = method === "GET" && openPaths.includes(path);
    if (!isOpen && (dismissal || !hasKey(request, key))) {
      return refuse(response, 401, dismissal ?? "Open the URL that flotillactl ui has printed.");
    }

    open.add(response.on("close", () => open.delete(response)));

    const passed = passedHeaders.flatMap((name) => (given[name] === undefined ? [] : [[name, given[name]]]));

    // Without a token the cluster's socket would take anybody for an admin.
    const secret = isOpen ? "none" : await token(method === "GET" && leaderlessPaths.test(path));
    const headers = {
      ...Object.fromEntries(passed),
      ...(secret !== undefined && { authorization: `Bearer ${secret}` }),
    };

    const answer = await forward(
      { method, path, headers },
      isOpen ? undefined : await buffer(request),
      response,
    );

    // A new token may not have reached this member yet. Whether it has been revoked is for page-token.ts to find out.
    if (answer.statusCode === 401) throw new Error(refusal(401, await text(answer)).message);

    response.writeHead(answer.statusCode ?? 502, {
      ...answer.headers,
      ...(secret === undefined && { "flotilla-role": role }),
    });
    answer.on("error", () => response.destroy());
    answer.pipe(response);
  };

  const server = createServer((request, response) => {
    pass(request, response).catch((error) => {
      if (response.headersSent) response.destroy();
      else if (request.url === "/") askToWait(response);
      else refuse(response, 502, describeError(error));
    });
  });

  server.on("connection", (socket: Socket) => isOwn(socket) || socket.destroy());
  try {
    await once(server.listen(port, "127.0.0.1"), "listening");
  } catch (error) {
    throw usageError(
      `cannot listen on port ${port}: ${describeError(error)}`,
      "omit --port to use any free port",
    );
  }

  return {
    address: `http://127.0.0.1:${(server.address() as AddressInfo).port}/#token=${key}`,
    dismiss: (why) => {
      dismissal = why;
      for (const response of open) response.destroy();
    },
    end: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}

/** Tries each member once. A change is safe to repeat, because it carries an idempotency key. */
function createForwarder(connection: ClientOptions) {
  const { failover } = createSender(connection);
  return async (
    head: RequestOptions,
    body: Buffer | undefined,
    response: ServerResponse,
  ): Promise<IncomingMessage> => {
    for (let left = connection.others?.length ?? 0; ;) {
      const endpoint = failover.current();
      let isReused = false;
      try {
        const onward = await openRequest(endpoint, head, connection);
        const stop = failover.monitor(endpoint, () =>
          onward.destroy(new Error("the member is not responding, or has lost quorum")),
        );
        onward.on("close", stop);
        response.on("close", () => onward.destroy());
        isReused = onward.reusedSocket;

        return await new Promise((resolve, reject) =>
          onward.on("response", resolve).on("error", reject).end(body),
        );
      } catch (error) {
        if (response.destroyed) throw error;

        // A member may close an idle connection just as it is used again.
        const { code } = error as NodeJS.ErrnoException;
        if (isReused && (code === "ECONNRESET" || code === "EPIPE")) continue;

        failover.leave(endpoint);
        if (left-- === 0) throw error;
      }
    }
  };
}

function askToWait(response: ServerResponse): void {
  response.writeHead(502, { "Content-Type": "text/html; charset=utf-8" });

  // A refresh header would only scroll to the fragment that holds the key.
  response.end(
    "<!doctype html><title>Flotilla</title><p>No member of the cluster is responding. Retrying ...</p>" +
      "<script>setTimeout(() => location.reload(), 3000)</script>\n",
  );
}

function refuse(response: ServerResponse, status: number, message: string): void {
  response.writeHead(status, { "Content-Type": "application/json" });
  response.end(
    `${JSON.stringify({ error: { code: status === 401 ? "key-required" : "endpoint-lost", message } })}\n`,
  );
}

function hasKey({ headers }: IncomingMessage, key: string): boolean {
  const given = Buffer.from(headers.authorization ?? "");
  const wanted = Buffer.from(`Bearer ${key}`);
  return given.length === wanted.length && timingSafeEqual(given, wanted);
}

type Ends = Pick<Socket, "remoteAddress" | "remotePort" | "localAddress" | "localPort">;

/**
 * Whether the other end of an IPv4 loopback connection belongs to this user. Other users can read the key of the web UI in the
 * process list, where it is an argument of the browser. Only Linux reports the owner; elsewhere the key alone decides.
 */
export function isOwn(socket: Ends): boolean {
  if (process.platform !== "linux") return true;

  // A client with an IPv6 socket connects through an IPv4-mapped address.
  const tables = ["/proc/net/tcp", "/proc/net/tcp6"]
    .filter(existsSync)
    .map((path) => readFileSync(path, "latin1"));

  const theirs = endPattern(socket.remoteAddress, socket.remotePort);
  const ours = endPattern(socket.localAddress, socket.localPort);

  // State 01 is ESTABLISHED. A closed socket is listed as root's.
  const [, owner] =
    new RegExp(`: ${theirs} ${ours} 01 \\S+ \\S+ \\S+ +(\\d+)`, "i").exec(tables.join("")) ?? [];

  // With sudo the browser belongs to the user who called sudo.
  return owner !== undefined && [String(process.getuid?.()), process.env["SUDO_UID"]].includes(owner);
}

function endPattern(address = "", port = 0): string {
  const bytes = Buffer.from(address.split(".").map(Number));
  if (endianness() === "LE") bytes.reverse();
  return `(?:\\w{24})?${bytes.toString("hex")}:${port.toString(16).padStart(4, "0")}`;
}

interface Options {
  readonly role?: TokenView["role"];
  readonly open: boolean;
  readonly port?: number;
}

/** How long the end of the command waits for the cluster, in milliseconds. */
const REVOKE_MS_MAX = 5_000;

/** A page repeats a broken request after a second, and should learn why it has been signed out. */
const DISMISSAL_MS = 3_000;

async function ui({ role, open, port = 0 }: Options, command: Command): Promise<void> {
  const session = await openSession(command);
  const { clock, connection } = session;
  if (connection.token !== undefined && role !== undefined) {
    throw usageError(
      "--role cannot be used with --token-file",
      "with --token-file, the web UI has the role of that token",
    );
  }

  // A closing terminal may send the signal more than once.
  process.on("SIGHUP", session.end);

  const access = await openAccess(session, role ?? "read");
  try {
    const server = await servePage(connection, port, access.secret, role);
    print(server.address);
    tell("Serving the web UI. Press Ctrl-C to stop.");
    if (open) openBrowser(server.address);

    const loss = await access.untilLost();
    if (loss) {
      server.dismiss(`Signed out: ${loss.message}. Run flotillactl ui again.`);
      await sleep(clock, DISMISSAL_MS);
    }

    server.end();
    if (loss) throw loss;
  } finally {
    const last = access.last();
    if (last) await revoke(last, session, command);
    session.end();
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
    if (hasCode(error, "token-not-found")) return;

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
on exit. If somebody else revokes it, the command fails. If you run this command
on a remote host with --no-open --port 8080, forward the port from your
workstation:

  ssh -N -L 8080:127.0.0.1:8080 HOST`,
    )
    .action((options: Options, self: Command) => ui(options, self));
}
