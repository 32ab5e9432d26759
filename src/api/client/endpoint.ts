// An endpoint is where a client reaches flotillad: a unix socket, or a host and port. This file parses and prints the
// URLs with which users name one.

import { FlotillaError } from "../../util/error.ts";

/** The socket on which flotillad serves its own machine, unless its configuration names another one. */
export const LOCAL_SOCKET = "/run/flotillad/api.sock";

/** fleet's socket, where fleetctl looks. */
export const fleetSocket = "/run/fleet.sock";

/** PEM texts. */
export interface TlsKeys {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  /** Replaces the comparison of the certificate with the host. */
  readonly checkServerIdentity?: typeof import("node:tls").checkServerIdentity;
}

/** Where flotillad listens: its unix socket, TCP with TLS, or plain TCP for this machine alone. */
export type Endpoint =
  | { readonly kind: "unix"; readonly path: string }
  | { readonly kind: "http"; readonly host: string; readonly port: number }
  | { readonly kind: "https"; readonly host: string; readonly port: number; readonly tls: TlsKeys };

/** `unix:///run/flotillad/api.sock` or `https://host:port`, as the user types it. */
export function formatEndpoint(endpoint: Endpoint): string {
  if (endpoint.kind === "unix") return `unix://${endpoint.path}`;
  const host = endpoint.host.includes(":") ? `[${endpoint.host}]` : endpoint.host;
  return `${endpoint.kind}://${host}:${endpoint.port}`;
}

/** Reads what formatEndpoint writes. @throws FlotillaError `usage` */
export function parseEndpoint(text: string, tls: TlsKeys): Endpoint {
  // fleet also accepts file:// for a unix socket.
  const path = /^(?:unix|file):\/\/(\/.+)$/.exec(text)?.[1];
  if (path !== undefined) return { kind: "unix", path };

  const url = /^https?:\/\//.test(text) && URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined) {
    throw refuse(`invalid endpoint ${JSON.stringify(text)}`, "use unix:///PATH or https://HOST:PORT");
  }

  const host = url.hostname.replace(/^\[|\]$/g, "");
  if (url.protocol === "https:") {
    return { kind: "https", host, port: url.port === "" ? 443 : Number(url.port), tls };
  }

  if (!isLoopback(host)) {
    throw refuse(
      `refusing an unencrypted connection to ${text}`,
      "http:// is allowed only for 127.0.0.1, ::1 and localhost; use https://HOST:PORT or --tunnel HOST",
    );
  }

  return { kind: "http", host, port: url.port === "" ? 80 : Number(url.port) };
}

const isLoopback = (host: string) => host === "localhost" || host === "::1" || /^127(\.\d+){3}$/.test(host);

const refuse = (message: string, hint: string) => new FlotillaError("usage", message, { hint });
