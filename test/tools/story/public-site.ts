import { copyFileSync, cpSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { poolPackages } from "../../e2e/fixtures/pool.ts";
import { openReader } from "../docs/reader.ts";
import { captureBridge, captureMesh, tcpdump } from "../rig/capture.ts";
import { areAllReady, type Cluster, openCluster } from "../rig/cluster.ts";
import { command } from "../rig/command.ts";
import { buildRepository } from "../rig/image.ts";
import { installPackages } from "../rig/install.ts";
import { type Internet, internetPackages, openInternet } from "../rig/internet.ts";
import { hostPodman, openContainerRig, podmanPackages, useOwnPodmanStorage } from "../rig/podman.ts";
import type { Rig } from "../rig/rig.ts";
import { openBareRig } from "./bare.ts";
import type { Outcome } from "./main.ts";
import { headline, say, show, until } from "./telling.ts";
import { browse, visitDuring } from "./visitors.ts";

// A Compose project without data goes from init to HTTPS, and through a release, a move and power cuts: first with a proxy on every
// machine and DNS records that follow them, then behind a floating IP address. Its visitors know only its name.
// The machines have only public addresses. In the story public-site-mesh they can run WireGuard, so init gives them a mesh.

const WWW = "www.example.test";
const NAMES = [WWW, "example.test"];
const SITE = `https://${WWW}/`;

/** Returns the DNS records that init asks for. */
async function initProject(rig: Rig, directory: string, repository: string): Promise<string[]> {
  cpSync(new URL("public-site", import.meta.url), directory, { recursive: true });
  command("dpkg-deb", "--extract", `${repository}/busybox-static.deb`, `${rig.directory}/busybox`);
  copyFileSync(`${rig.directory}/busybox/usr/bin/busybox`, `${directory}/web/busybox`);

  const logins = rig.machines.map(({ address }) => `root@${address}`).join(" ");
  const init = `flotillactl --ssh-identity-file ${rig.keyFile} init ${logins} --max-data-loss 5min --yes`;
  const output = await (await openReader(rig)).run({ at: "init", text: `cd ${directory}; ${init}` });
  say(`$ ${init}\n${output}`);

  // The rig's client expects this name, and the updates of DNS need nsupdate.
  const file = `${directory}/cluster.toml`;
  const text = readFileSync(file, "utf8");
  writeFileSync(
    file,
    text.replace(/^name = .*/m, 'name = "rig"').replace(/^packages = \[/m, '$&"bind9-dnsutils", '),
  );

  return output.match(/\S+ \d+ IN A \S+/g) ?? [];
}

/** The host's kernel has no WireGuard, so the machines of a mesh need wireguard-go. Bootstrap installs the rest. */
async function openMachines(hasMesh: boolean): Promise<{ rig: Rig; repository: string }> {
  await installPackages(say, [
    hostPodman,
    tcpdump,
    ...internetPackages,
    { name: "chromium", provides: "chromium" },
  ]);

  const repository = await buildRepository("trixie", [
    ...podmanPackages,
    ...poolPackages,
    ...["caddy", "bind9-dnsutils", "busybox-static", "wireguard-tools", "wireguard-go"],
  ]);

  const rig = await openBareRig(repository, openContainerRig);
  for (const machine of rig.machines) {
    await machine.exec("apt-get", "update");
    if (hasMesh) {
      await machine.exec("apt-get", "install", "--yes", "--no-install-recommends", "wireguard-go");
    }
  }

  return { rig, repository };
}

/** The first HTTPS route draws a warning about plain text, unless there is a mesh. */
async function applyFirst(cluster: Cluster, directory: string, hasMesh: boolean): Promise<void> {
  const { code, stdout, stderr } = await cluster.ctl(["apply", directory]);
  say(`$ flotillactl apply .\n${stdout}${stderr}`);

  if (code !== 0) {
    throw new Error(`flotillactl apply exited with ${code}`);
  }

  if (stderr.includes("in plain text") === hasMesh) {
    throw new Error(`apply ${hasMesh ? "warns" : "does not warn"} of plain text`);
  }
}

/** Sends a cookie through every proxy. Without a mesh it must be readable on the network, and with one only inside that. */
async function eavesdrop(cluster: Cluster, { curl }: Internet, hasMesh: boolean): Promise<void> {
  headline("What an observer of the network reads");
  const cookie = "session=confidential";
  const home = await cluster.home("site-web.service");

  const visit = async (): Promise<void> => {
    for (const { address } of cluster.rig.machines) {
      await curl("--resolve", `${WWW}:443:${address}`, "--cookie", cookie, SITE);
    }

    await sleep(500);
  };

  const { outside, inside } = hasMesh
    ? await captureMesh(home, visit)
    : { outside: await captureBridge(home, visit), inside: Buffer.alloc(0) };

  const [onNetwork, inMesh] = [outside, inside].map(
    (packets) => packets.toString("latin1").split(cookie).length - 1,
  );
  say(`Of three requests, ${onNetwork} show the cookie on the network, and ${inMesh} inside the mesh`);

  if (hasMesh ? onNetwork > 0 || inMesh < 2 : onNetwork < 2) {
    throw new Error("the capture does not show what it should");
  }
}

export const play = (): Promise<Outcome> => tell(false);
export const playWithMesh = (): Promise<Outcome> => tell(true);

async function tell(hasMesh: boolean): Promise<Outcome> {
  headline("Three machines with nothing but systemd and sshd, a name server and a CA");
  const { rig, repository } = await openMachines(hasMesh);
  useOwnPodmanStorage(rig);

  const internet = await openInternet(rig);
  const { dns, ca, curl } = internet;
  const directory = `${rig.directory}/operator`;
  const cluster = openCluster(rig, 600_000);
  const run = (...args: string[]) => show(cluster, directory, ...args);

  const measure = (title: string, act: () => Promise<unknown>) => {
    headline(title);
    return visitDuring(internet, SITE, act);
  };

  const untilServedAt = async (addresses: readonly string[]): Promise<void> => {
    for (const name of NAMES) {
      await until(
        `${name} has ${addresses}`,
        async () => `${await dns.addressesOf(name)}` === `${addresses}`,
      );

      for (const address of addresses) {
        await until(`${address} serves ${name}`, () => ca.serialAt(address, name).then(Boolean));
      }
    }
  };

  const everywhere = rig.machines.map(({ address }) => address);

  headline("Three commands");
  dns.update(...(await initProject(rig, directory, repository)).map((record) => `add ${record}`));

  const proxy = readFileSync(`${directory}/flotilla.toml`, "utf8");

  const configure = (...lines: string[]): void =>
    writeFileSync(`${directory}/flotilla.toml`, `${proxy}set.issuer = "${ca.url}"\n${lines.join("\n")}\n`);

  configure();
  await run("bootstrap", `${directory}/cluster.toml`, "--yes");

  const appliedMs = Date.now();
  await applyFirst(cluster, directory, hasMesh);
  await untilServedAt(everywhere);

  const httpsS = (Date.now() - appliedMs) / 1000;
  const { failedValidations } = ca.counts();
  await eavesdrop(cluster, internet, hasMesh);

  headline("The DNS records follow the proxies");
  copyFileSync(dns.keyFile, `${directory}/dns.key`);

  configure(
    "[[render]]",
    'template = "dns-records.service"',
    `set = { hosts = ${JSON.stringify(NAMES)}, server = "${rig.hostAddress}" }`,
  );

  await run("apply", directory);
  writeFileSync(`${directory}/web/index.html`, "release 2\n");

  const release = await measure("A release", () => run("apply", directory));
  const move = await measure("A move", () => run("move", "site"));

  const withdrawalsS: number[] = [];
  const cutsS: number[] = [];
  for (const victim of rig.machines) {
    await run("list-units", "--fields", "unit,machine-name");

    const { disturbedS } = await measure(`The power of ${victim.name} is cut`, async () => {
      const cutMs = Date.now();
      await victim.vanish();

      await until(
        "its address has left DNS",
        async () => !(await dns.addressesOf(WWW)).includes(victim.address),
      );
      withdrawalsS.push((Date.now() - cutMs) / 1000);
    });

    cutsS.push(disturbedS);
    if (victim === rig.machines[0]) {
      const page = await browse(internet, SITE);
      say(`Chromium shows ${page}`);
      if (!page.includes("release 2")) throw new Error("Chromium does not show the site");
    }

    await victim.boot();
    await until(`${victim.name} is back`, () => areAllReady(cluster));
    await untilServedAt(everywhere);
  }

  headline("One proxy behind a floating IP address");
  const floating = rig.hostAddress.replace(/\d+$/, "50");
  await run("destroy", "dns-records.service");
  configure(`set.address = "${floating}/24"`);
  dns.publish(NAMES, [floating]);
  await run("apply", directory);
  await untilServedAt([floating]);
  await until("the proxy would survive", async () => (await cluster.ctl(["ready"])).code === 0);
  await run("list-units", "--fields", "unit,machine-name");

  const holder = await cluster.home("ingress.service");
  const failover = await measure(`The power of ${holder.name} is cut`, () => holder.vanish());
  const isCurrent = (await curl(SITE)).includes("release 2");
  await rig.down();

  const list = (...all: number[]): string => all.map((seconds) => seconds.toFixed(1)).join(",");
  const failed = release.failed + move.failed;
  const figures = [
    `https=${list(httpsS)} failed_validations=${failedValidations} failed_in_planned=${failed}`,
    `withdrawal=${list(...withdrawalsS)} with_dns=${list(...cutsS)} with_floating_ip=${list(failover.disturbedS)}`,
  ];

  return { isOk: isCurrent && failedValidations === 0 && failed === 0, figures: figures.join(" ") };
}
