import { execFile } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";
import { startAcmeServer } from "./acme-server.ts";
import { command } from "./command.ts";
import type { HostPackage } from "./install.ts";
import { startNameServer } from "./name-server.ts";
import type { Machine, Rig } from "./rig.ts";

export const internetPackages: readonly HostPackage[] = [
  { name: "bind9-dnsutils", provides: "nsupdate" },
  { name: "curl", provides: "curl" },
  { name: "knot", provides: "knotd", service: "knot.service" },
  { name: "pebble", provides: "pebble" },
];

/** A name server, a CA and visitors, all at the host's address on the rig's bridge. */
export async function openInternet(rig: Rig) {
  const directory = `${rig.directory}/internet`;
  const host = rig.hostAddress;
  mkdirSync(directory);

  const dns = await startNameServer(directory, host, 53);
  const ca = await startAcmeServer(directory, { host, nameServer: dns.address, httpPort: 80, tlsPort: 443 });
  const trusted = new X509Certificate(readFileSync(ca.apiFile)).toString();

  for (const machine of rig.machines) {
    await machine.exec("sh", "-c", 'echo "$1" >/etc/ssl/certs/acme-api.pem', "sh", trusted);
    await machine.sync();
    await pinNeighbor(machine);
  }

  writeFileSync(`${directory}/resolv.conf`, `nameserver ${host}\n`);
  writeFileSync(`${directory}/nsswitch.conf`, "hosts: dns\n");

  /** Runs a program that can resolve names only through the rig's name server, and returns its output. */
  const asVisitor = async (...argv: string[]): Promise<string> => {
    const script =
      'for file in resolv.conf nsswitch.conf; do mount --bind ~/$file /etc/$file; done; exec "$@"';
    const options = { env: { PATH: process.env["PATH"], HOME: directory }, timeout: 300_000 };

    return (await promisify(execFile)("unshare", ["--mount", "sh", "-ec", script, "sh", ...argv], options))
      .stdout;
  };

  return {
    directory,
    dns,
    ca,
    asVisitor,
    curl: (...args: string[]): Promise<string> => asVisitor("curl", "-fsS", "--cacert", ca.rootFile, ...args),
  };
}

export type Internet = Awaited<ReturnType<typeof openInternet>>;

/** An unanswered ARP request would tell the host within 3 s that a machine is dead. A remote visitor gets no such error. */
export async function pinNeighbor(machine: Machine): Promise<void> {
  const [{ address: mac }] = JSON.parse(await machine.exec("ip", "-json", "link", "show", "host0"));
  const [{ dev }] = JSON.parse(command("ip", "-json", "route", "get", machine.address));
  command("ip", "neighbor", "replace", machine.address, "lladdr", mac, "nud", "permanent", "dev", dev);
}
