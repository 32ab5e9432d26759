// Looks at a proxy from outside and on its machine: whether it has a certificate for a site, what its log says about a
// missing one, and how exposed the machine is to the public network.

import { isIP } from "node:net";
import { checkServerIdentity, connect, createSecureContext, type SecureContext } from "node:tls";
import type { BindOperation } from "../../../core/machine/link.ts";
import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { isPublicAddress } from "../../../util/networks.ts";
import { shellScript } from "../../../util/shell-script.ts";
import type { Site } from "../options.ts";

/** The validity of the certificate that a proxy has presented for a name, or why it has presented none. */
export type Handshake =
  | { readonly validFromMs: number; readonly validToMs: number }
  | { readonly error: string; readonly isConnected: boolean };

const HANDSHAKE_MS = 10_000;
let secureContext: SecureContext | undefined;

/**
 * Connects from this process, because a machine needs no TLS client, and a command over SSH costs far more. Nothing is sent. The
 * chain is not verified, because only the visitors know which CAs they trust.
 */
export function tryHandshake(
  { clock }: Pick<Connection, "clock">,
  address: string,
  { host, port }: Site,
): Promise<Handshake> {
  secureContext ??= createSecureContext({ ca: [] });
  const servername = isIP(host) === 0 ? host : "";
  const socket = connect({ host: address, port, servername, secureContext, rejectUnauthorized: false });
  const cancel = clock.after(HANDSHAKE_MS, () => socket.destroy(new Error("no answer")));

  return new Promise<Handshake>((resolve) => {
    let isConnected = false;
    socket.once("connect", () => {
      isConnected = true;
    });

    socket.on("error", ({ code, message }: NodeJS.ErrnoException) => {
      // Caddy sends this alert for a name without a certificate.
      const failure = code?.endsWith("ALERT_INTERNAL_ERROR")
        ? "there is no certificate"
        : `the handshake fails (${code ?? message})`;
      const error = isConnected ? failure : `the leader cannot connect to port ${port} (${code ?? message})`;

      resolve({ error, isConnected });
    });

    socket.once("secureConnect", () => {
      const certificate = socket.getPeerCertificate();
      socket.destroySoon();

      if (checkServerIdentity(host, certificate)) {
        resolve({ error: "the certificate is for another name", isConnected });
      } else {
        resolve({
          validFromMs: Date.parse(certificate.valid_from),
          validToMs: Date.parse(certificate.valid_to),
        });
      }
    });
  }).finally(cancel);
}

async function readIssuanceLog(connection: Connection, unit: string): Promise<string> {
  const text = shellScript("features/proxy/scripts/issuance-log.sh");
  const failure = { code: "machine-survey-failed" };
  return (await runScript(connection, { shell: "sh", text, args: [unit], failure })).stdout;
}

export interface Exposure {
  readonly publicAddresses: readonly string[];
  /** Those of the default routes, which excludes a floating address. */
  readonly sourceAddresses: readonly string[];
  /** cluster.toml has `private_network = true`. */
  readonly isNetworkPrivate: boolean;
}

async function readExposure(connection: Connection): Promise<Exposure> {
  const text = shellScript("features/proxy/scripts/exposure.sh");
  const failure = { code: "machine-survey-failed" };
  const lines = (await runScript(connection, { shell: "sh", text, limitMs: 5_000, failure })).stdout.split(
    "\n",
  );

  return {
    publicAddresses: lines.filter(isPublicAddress),
    sourceAddresses: lines.flatMap((line) => /^source (.+)/.exec(line)?.[1] ?? []).filter(isPublicAddress),
    isNetworkPrivate: lines.includes("private"),
  };
}

export const siteOperations = (bind: BindOperation) => ({
  tryHandshake: bind(tryHandshake),
  readIssuanceLog: bind(readIssuanceLog, 1),
  readExposure: bind(readExposure, 1),
});
