import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:tls";
import { pemFor } from "../../features/proxy/pem.ts";
import { tryCommand } from "./command.ts";
import { waitUntil } from "./process.ts";
import { startServer } from "./server.ts";

interface AcmeOptions {
  readonly host: string;
  /** The only name server that it asks, as HOST:PORT. */
  readonly nameServer: string;
  /** Where it validates challenges. */
  readonly httpPort: number;
  readonly tlsPort: number;
  readonly lifetimeS?: number;
}

/** Runs Pebble. For each order it resolves the name three times, and all three addresses must answer the challenge. */
export async function startAcmeServer(directory: string, options: AcmeOptions) {
  const { host, nameServer, httpPort, tlsPort, lifetimeS = 90 * 86_400 } = options;
  const apiFile = `${directory}/acme-api.pem`;
  const rootFile = `${directory}/acme-root.pem`;
  writeFileSync(apiFile, await pemFor([host]));
  const pebble = {
    listenAddress: `${host}:14000`,
    managementListenAddress: `${host}:15000`,
    certificate: apiFile,
    privateKey: apiFile,
    httpPort,
    tlsPort,
    certificateValidityPeriod: lifetimeS,
  };
  writeFileSync(`${directory}/pebble.json`, JSON.stringify({ pebble }));
  const server = startServer(
    "/usr/bin/pebble",
    ["-config", `${directory}/pebble.json`, "-dnsserver", nameServer],
    {
      PEBBLE_VA_NOSLEEP: "1",
      PEBBLE_AUTHZREUSE: "0",
    },
  );
  const download = [
    "-f",
    "--noproxy",
    "*",
    "--cacert",
    apiFile,
    "-o",
    rootFile,
    `https://${host}:15000/roots/0`,
  ];
  await waitUntil(60_000, "the ACME server answers", () => {
    server.assertRunning();
    return tryCommand("curl", download).status === 0;
  });
  const count = (pattern: RegExp): number => server.log().match(pattern)?.length ?? 0;
  return {
    ...server,
    url: `https://${host}:14000/dir`,
    intermediateUrl: `https://${host}:15000/intermediates/0`,
    /** What ACME clients must trust. */
    apiFile,
    /** What visitors must trust. */
    rootFile,
    /** The events that a public CA limits. */
    counts: () => ({
      accounts: count(/accounts in memory/g),
      certificates: count(/Issued certificate/g),
      failedValidations: count(/authz \S+ set INVALID/g),
    }),
    /** The serial number of the certificate that an address presents for a name, or undefined if a visitor would get no valid one. */
    serialAt: (address: string, servername: string): Promise<string | undefined> => {
      const socket = connect({ host: address, port: tlsPort, servername, ca: readFileSync(rootFile) });
      return once(socket, "secureConnect", { signal: AbortSignal.timeout(5_000) })
        .then(
          () => socket.getPeerCertificate().serialNumber,
          () => undefined,
        )
        .finally(() => socket.destroy());
    },
  };
}
