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

/** Pebble 2.4 can deadlock if it creates an order while it serves an authorization, so it gets one request at a time. */
function startRequestQueue(directory: string, host: string, apiFile: string) {
  writeFileSync(
    `${directory}/Caddyfile`,
    `{
  admin off
  auto_https off
  default_sni ${host}
}
https://:14000 {
  bind ${host}
  tls "${apiFile}" "${apiFile}"
  reverse_proxy ${host}:14001 {
    header_up Host ${host}:14000
    transport http {
      tls_trusted_ca_certs "${apiFile}"
      versions 1.1
      max_conns_per_host 1
    }
  }
}
`,
  );

  return startServer(
    "/usr/bin/caddy",
    ["run", "--adapter", "caddyfile", "--config", `${directory}/Caddyfile`],
    { HOME: directory },
  );
}

/** Runs Pebble. For each order it resolves the name three times, and all three addresses must answer the challenge. */
export async function startAcmeServer(directory: string, options: AcmeOptions) {
  const { host, nameServer, httpPort, tlsPort, lifetimeS = 90 * 86_400 } = options;
  const apiFile = `${directory}/acme-api.pem`;
  const rootFile = `${directory}/acme-root.pem`;
  writeFileSync(apiFile, await pemFor([host]));

  const pebble = {
    listenAddress: `${host}:14001`,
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

  const queue = startRequestQueue(directory, host, apiFile);
  const url = `https://${host}:14000/dir`;
  const download = ["-f", "--noproxy", "*", "--cacert", apiFile];

  await waitUntil(60_000, "the ACME server answers", () => {
    server.assertRunning();
    queue.assertRunning();

    return [[url], ["-o", rootFile, `https://${host}:15000/roots/0`]].every(
      (args) => tryCommand("curl", [...download, ...args]).status === 0,
    );
  });

  const count = (pattern: RegExp): number => server.log().match(pattern)?.length ?? 0;
  return {
    ...server,
    stop: async (): Promise<void> => void (await Promise.all([queue.stop(), server.stop()])),
    url,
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
