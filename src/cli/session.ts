// What every command needs before it can talk to a cluster. `openSession` turns the global options into an API client,
// with its keys and perhaps an SSH tunnel, and into a signal that Ctrl-C aborts.

import { setMaxListeners } from "node:events";
import type { Command } from "commander";
import { type Client, createClient } from "../api/client/client.ts";
import { parseEndpoint, type TlsKeys } from "../api/client/endpoint.ts";
import type { ClientOptions, Dial } from "../api/client/sender.ts";
import type { Stale } from "../api/contract/common.ts";
import { expiryWarning } from "../api/contract/expiry.ts";
import type { Workstation } from "../core/absence/workstation.ts";
import { withoutDeprecated } from "../features/fleet/commands/fleetctl.ts";
import { builtin } from "../util/builtin.ts";
import { type Clock, systemClock } from "../util/clock.ts";
import { readNamed, readPem } from "../util/text-file.ts";
import type { GlobalOptions } from "./arguments/global-options.ts";
import { usageError } from "./exit.ts";
import { debug, tell } from "./output/terminal.ts";

/** The context of a command: the API client, the clock, and the user's Ctrl-C. */
export interface Session {
  readonly client: Client;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** Ends all requests, as Ctrl-C does. */
  end(): void;
  /** How the client reaches the cluster. */
  readonly connection: ClientOptions;
  readonly workstation: Workstation;
  /** The files with this client's own credentials. */
  readonly keyFiles: readonly string[];
}

/** @throws FlotillaError `usage` for an invalid endpoint, `file-unreadable` for a missing key */
export async function openSession(command: Command): Promise<Session> {
  const options = withoutDeprecated(command.optsWithGlobals<GlobalOptions>());
  const interruption = createInterruption();
  const { signal } = interruption;
  const [keys, token] = [await readKeys(options, signal), read(options.tokenFile)];
  const [endpoint, ...others] = options.endpoint.split(",").map((url) => parseEndpoint(url.trim(), keys));
  if (endpoint === undefined) throw usageError("no endpoint given", "use unix:///PATH or https://HOST:PORT");

  if (endpoint.kind === "https") warnOfEnd(endpoint.tls.cert);
  if (options.stale && !/^\S+ list-|^machine list$/.test(`${command.parent?.name()} ${command.name()}`)) {
    throw usageError("--stale applies only to list-units, list-unit-files and list-machines");
  }

  const dial = options.tunnel === undefined ? undefined : await dialBy(options.tunnel, options, signal);
  const connection: ClientOptions = {
    endpoint,
    others,
    clock: systemClock,
    signal,
    trace: debug,
    token: token?.trim(),
    dial,
    onStale: options.stale ? onStale : undefined,
    limitMs: options.requestTimeout && options.requestTimeout * 1000,
    resumeForMs: (options.requestTimeout || 60) * 1000,
  };

  const client = createClient(connection);
  const workstation: Workstation = {
    lookFor: async (machine) => {
      const { lookForMachine } = await import("./connection/workstation.ts");
      const { isInside } = await import("./connection/routes.ts");
      const { machines } = await client.machines();
      return lookForMachine(options, machine, signal, dial, !isInside(options, machines));
    },
    warn: (message) => tell(`Warning: ${message}`),
  };

  const keyFiles = [
    options.keyFile,
    options.tokenFile,
    options.passphraseFile,
    options.sshIdentityFile,
  ].flatMap((path) => path ?? []);

  return {
    client,
    workstation,
    keyFiles,
    clock: systemClock,
    signal,
    end: () => interruption.abort(),
    connection,
  };
}

/** A session that outlasts the first Ctrl-C. The second one still ends the process. */
export function uninterruptible(session: Session): Session {
  const { signal } = new AbortController();
  return { ...session, signal, client: createClient({ ...session.connection, signal }) };
}

export const onStale = ({ member, ageMs }: Stale) => {
  const age =
    ageMs === null
      ? "has had no contact with a leader since it started"
      : `last heard from the leader ${(ageMs / 1000).toFixed(1)} s ago`;
  tell(`Warning: the result may be stale: member ${member} ${age}`);
};

/** Loads SSH only when it is used, for a quick start. */
async function dialBy(host: string, options: GlobalOptions, signal: AbortSignal): Promise<Dial> {
  const { tunnelDial } = await import("./connection/tunnel.ts");
  return tunnelDial(host, options, signal);
}

/**
 * Aborted by the first Ctrl-C, with the reason that `onInterrupt` returns. A second one ends the process at once, in case the first
 * one does not help.
 */
export function createInterruption(onInterrupt?: () => Error): AbortController {
  const controller = new AbortController();
  for (const name of ["SIGINT", "SIGTERM"] as const) {
    process.once(name, () => controller.abort(onInterrupt?.()));
  }

  // Every open request adds a listener, and there may be one for each unit or machine.
  setMaxListeners(0, controller.signal);
  return controller;
}

async function readKeys(options: GlobalOptions, signal: AbortSignal): Promise<TlsKeys> {
  const { caFile, certFile, keyFile } = options;
  const [ca, cert, pem] = [caFile, certFile, keyFile].map((file) => read(file, readPem));
  const key = pem?.includes("ENCRYPTED") ? await decryptKey(pem, options, signal) : pem;
  return { ...(ca ? { ca } : {}), ...(cert ? { cert } : {}), ...(key ? { key } : {}) };
}

/** Loads the code for encrypted keys only when it is needed. */
async function decryptKey(pem: string, options: GlobalOptions, signal: AbortSignal): Promise<string> {
  const [{ findPassphrase }, { unsealKey }] = await Promise.all([
    import("./connection/passphrase.ts"),
    import("../util/private-key.ts"),
  ]);

  const at = options.keyFile ?? "";
  const passphrase = await findPassphrase({ pem, at }, options.passphraseFile, signal);
  return unsealKey(pem, passphrase ?? "", at);
}

/** Warns if the certificate ends soon. An unreadable certificate is left to TLS, which reports it. */
function warnOfEnd(cert: string | undefined): void {
  if (cert === undefined) return;

  const { X509Certificate } = builtin("node:crypto");
  let endsMs: number | null = null;
  try {
    endsMs = Date.parse(new X509Certificate(cert).validTo);
  } catch {
    return;
  }

  const warning = expiryWarning("your certificate", endsMs, systemClock.wall());
  if (warning !== undefined) tell(`Warning: ${warning}`);
}

const read = (path: string | undefined, reader?: typeof readPem): string | undefined =>
  path ? readNamed(path, reader) : undefined;
