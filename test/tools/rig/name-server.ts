import { randomBytes } from "node:crypto";
import { Resolver } from "node:dns/promises";
import { writeFileSync } from "node:fs";
import { isIPv6 } from "node:net";
import { command } from "./command.ts";
import { waitUntil } from "./process.ts";
import { startServer } from "./server.ts";

export const ZONE = "example.test";

/**
 * Runs Knot for ZONE. It varies the order of the records between answers, and accepts signed updates. It has no resolver, so it
 * refuses all other names.
 */
export async function startNameServer(directory: string, host: string, port: number) {
  const secret = randomBytes(32).toString("base64");
  const keyFile = `${directory}/dns.key`;
  writeFileSync(keyFile, `key "updates" { algorithm hmac-sha256; secret "${secret}"; };\n`, { mode: 0o600 });
  writeFileSync(`${directory}/${ZONE}.zone`, `@ 1 SOA ns admin 1 60 60 60 1\n@ 1 NS ns\nns 1 A ${host}\n`);

  writeFileSync(
    `${directory}/knot.conf`,
    `server:
  listen: ${host}@${port}
  rundir: ${directory}
  answer-rotation: on
database:
  storage: ${directory}
key:
  - id: updates
    algorithm: hmac-sha256
    secret: ${secret}
acl:
  - id: updates
    key: updates
    action: update
zone:
  - domain: ${ZONE}
    storage: ${directory}
    acl: updates
    journal-content: none
    zonefile-sync: -1
`,
  );

  const server = startServer("/usr/sbin/knotd", ["--config", `${directory}/knot.conf`]);
  const address = `${host}:${port}`;
  const resolver = new Resolver();
  resolver.setServers([address]);

  await waitUntil(60_000, "the name server answers", () => {
    server.assertRunning();
    return resolver.resolveSoa(ZONE).then(Boolean, () => false);
  });

  const noRecords = (error: NodeJS.ErrnoException): string[] => {
    if (error.code !== "ENODATA" && error.code !== "ENOTFOUND") throw error;
    return [];
  };

  const update = (...lines: string[]): void => {
    writeFileSync(`${directory}/update`, [`server ${host} ${port}`, ...lines, "send\n"].join("\n"));
    command("nsupdate", "-k", keyFile, `${directory}/update`);
  };

  return {
    address,
    keyFile,
    stop: server.stop,
    /** Sends commands of nsupdate. */
    update,
    publish: (names: readonly string[], addresses: readonly string[]): void =>
      update(
        ...names.flatMap((name) => [
          `delete ${name}`,
          ...addresses.map((one) => `add ${name} 1 ${isIPv6(one) ? "AAAA" : "A"} ${one}`),
        ]),
      ),
    /** The A and AAAA records, sorted. */
    addressesOf: async (name: string): Promise<string[]> => {
      const answers = [resolver.resolve4(name), resolver.resolve6(name)];
      return (await Promise.all(answers.map((answer) => answer.catch(noRecords)))).flat().sort();
    },
  };
}
