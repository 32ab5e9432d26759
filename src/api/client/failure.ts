import { FlotillaError } from "../../util/error.ts";
import type { ErrorAnswer } from "../contract/words.ts";
import { type Endpoint, formatEndpoint } from "./endpoint.ts";

/**
 * Explains a failed connection to a person.
 * Codes: `interrupted`, `endpoint-lost` (the request may have arrived), `endpoint-permission`, `endpoint-untrusted`,
 * `endpoint-unreachable` (it did not arrive).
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
  if (code === "EACCES" || code === "EPERM")
    return new FlotillaError("endpoint-permission", `permission denied for ${place}`, {
      hint: "run the command as root, or join the group that owns the socket",
    });
  if (/^(ERR_TLS|ERR_SSL|ERR_OSSL|CERT_|UNABLE_TO|SELF_SIGNED|DEPTH_ZERO)/.test(code))
    return new FlotillaError(
      "endpoint-untrusted",
      `TLS connection to ${place} failed: ${cause.reason ?? cause.message}`,
      {
        hint: "set --ca-file to the cluster's CA, and --cert-file and --key-file to a client certificate signed by it",
      },
    );
  if (isConnected && code !== "ETIMEDOUT")
    return new FlotillaError("endpoint-lost", `lost the connection to ${place}`, {
      hint: "run systemctl status flotillad on that member",
      cause,
    });
  return new FlotillaError("endpoint-unreachable", `cannot reach ${place}: ${words[code] ?? cause.message}`, {
    hint: hints[endpoint.kind],
  });
}

const hints: Readonly<Record<Endpoint["kind"], string>> = {
  unix: "start flotillad on this host, or select a member with --endpoint https://HOST:PORT or FLOTILLACTL_ENDPOINT",
  http: "flotillad serves plain HTTP only if [api] http_port is set in its configuration",
  https: "check that flotillad is running and its port is open, or select another member with --endpoint",
};

/** Words for the codes of Node's errors. */
const words: Readonly<Record<string, string>> = {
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
  if (error === undefined)
    return new FlotillaError("answer-malformed", `the endpoint returned HTTP status ${status}`);
  // This client uses only what its own version has, so the member is older.
  if (error.code === "not-found" && error.message.startsWith("no such resource: "))
    return new FlotillaError(
      "version-too-old",
      `the leader's version does not support this request: ${error.message}`,
      {
        hint: "upgrade all members, or transfer leadership to a newer member; flotillactl member list shows their versions",
      },
    );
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
