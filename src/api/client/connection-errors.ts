// Turns a failed request into an error that tells the user what to do. Its code also says whether the request may have
// arrived, which sender.ts needs to know before it repeats one.

import { existsSync } from "node:fs";
import { FlotillaError } from "../../util/error.ts";
import type { ErrorAnswer } from "../contract/common.ts";
import { type Endpoint, formatEndpoint, LOCAL_SOCKET } from "./endpoint.ts";

/**
 * Explains a failed connection to a person.
 * Codes: `interrupted`, `endpoint-lost` (the request may have arrived), `endpoint-permission`, `endpoint-untrusted`,
 * `endpoint-unreachable` (it did not arrive, or was not answered in time).
 */
export function unreachable(
  cause: Error & { code?: string; reason?: string },
  endpoint: Endpoint,
  isConnected: boolean,
  signal: AbortSignal | undefined,
): FlotillaError {
  const place = formatEndpoint(endpoint);
  const code = cause.code ?? "";
  if (signal?.aborted) return new FlotillaError("interrupted", "interrupted", { cause });
  if (code === "EACCES" || code === "EPERM") {
    return new FlotillaError("endpoint-permission", `permission denied for ${place}`, {
      hint: "run the command with sudo, or select a saved cluster with flotillactl cluster use",
    });
  }

  if (/^(ERR_TLS|ERR_SSL|ERR_OSSL|CERT_|UNABLE_TO|SELF_SIGNED|DEPTH_ZERO)/.test(code)) {
    return new FlotillaError(
      "endpoint-untrusted",
      `TLS connection to ${place} failed: ${cause.reason ?? cause.message}`,
      { hint: tlsHint(code) },
    );
  }

  if (isConnected && code === "ETIMEDOUT") {
    return new FlotillaError(
      "endpoint-unreachable",
      `${place} accepted the connection, but sent ${cause.message}`,
      {
        hint: "the member or a machine may be overloaded, and a change may still take effect; check flotillactl cluster status, or raise --request-timeout",
      },
    );
  }

  if (isConnected) {
    return new FlotillaError("endpoint-lost", `lost the connection to ${place}`, {
      hint: "run systemctl status flotillad on that member",
      cause,
    });
  }

  if (isStoppedMember(endpoint, code)) {
    return new FlotillaError(
      "endpoint-unreachable",
      `cannot reach ${place}: flotillad is not running on this member`,
      {
        hint: "run systemctl status flotillad, or use another member; with a mesh, flotillad needs flotilla-mesh.service; see /opt/flotilla/current/docs/guides/disaster-recovery.md",
      },
    );
  }

  return new FlotillaError(
    "endpoint-unreachable",
    `cannot reach ${place}: ${descriptions[code] ?? cause.message}`,
    {
      hint: connectionHint(endpoint.kind, code, process.platform),
    },
  );
}

function tlsHint(code: string): string {
  if (code.endsWith("_EXPIRED")) return "run flotillactl bootstrap cluster.toml to renew the certificates";

  if (/^(UNABLE_TO|SELF_SIGNED|DEPTH_ZERO)/.test(code)) {
    return "set --ca-file to the cluster's CA; if it was set, this is another cluster, or its CA has been replaced";
  }

  return code === "ERR_TLS_CERT_ALTNAME_INVALID"
    ? "use an address that the certificate lists; if the member's address has changed, update cluster.toml and run flotillactl bootstrap"
    : "set --ca-file to the cluster's CA, and --cert-file and --key-file to a client certificate signed by it";
}

const isStoppedMember = (endpoint: Endpoint, code: string): boolean =>
  endpoint.kind === "unix" &&
  endpoint.path === LOCAL_SOCKET &&
  ["ENOENT", "ECONNREFUSED"].includes(code) &&
  existsSync("/etc/flotilla/member.crt");

/** Since version 15, macOS reports a missing permission as a missing route. */
export const connectionHint = (kind: Endpoint["kind"], code: string, platform: NodeJS.Platform): string =>
  platform === "darwin" && code === "EHOSTUNREACH"
    ? `allow your terminal in System Settings > Privacy & Security > Local Network; ${hints[kind]}`
    : hints[kind];

const hints: Readonly<Record<Endpoint["kind"], string>> = {
  unix: "create a cluster with flotillactl init and bootstrap, start flotillad on this host, or select a member with --endpoint https://HOST:PORT or FLOTILLACTL_ENDPOINT",
  http: "flotillad serves plain HTTP only if [api] http_port is set in its configuration",
  https:
    "check that flotillad is running and its port is open, or select another member with --endpoint; with a mesh, flotillad needs flotilla-mesh.service",
};

const descriptions: Readonly<Record<string, string>> = {
  ENOENT: "no such file or directory",
  ECONNREFUSED: "connection refused",
  EHOSTUNREACH: "no route to host",
  ENETUNREACH: "no route to host",
  EPROTO: "the server does not use TLS",
  ENOTFOUND: "unknown host",
  EAI_AGAIN: "unknown host",
};

/** The error that the server's answer describes. */
export function refusal(status: number, text: string): FlotillaError {
  const error = parseError(text);
  if (error === undefined) {
    return new FlotillaError("answer-malformed", `the endpoint returned HTTP status ${status}`);
  }

  // This client uses only what its own version has, so the member is older.
  if (error.code === "not-found" && error.message.startsWith("no such resource: ")) {
    return new FlotillaError(
      "version-too-old",
      `the leader's version does not support this request: ${error.message}`,
      {
        hint: "upgrade all members, or transfer leadership to a newer member; flotillactl member list shows their versions",
      },
    );
  }

  return new FlotillaError(error.code, error.message, { hint: error.hint, at: error.at });
}

function parseError(text: string): ErrorAnswer["error"] | undefined {
  try {
    const answer: Partial<ErrorAnswer> = JSON.parse(text);
    return typeof answer.error?.code === "string" ? answer.error : undefined;
  } catch {
    return undefined;
  }
}
