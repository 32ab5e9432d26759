import { mkdirSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster, openCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { runInProject } from "../fixtures/compose.ts";

// Two projects with data share a network. One publishes a port; the other has only a route.

skipFileIf(rigAvailable());
const packages = ["busybox-static", "caddy", "ufw", "firewalld"];
const rig = await openPodmanRig({ name: "test-compose-net", machines: 3, packages });
useOwnPodmanStorage(rig);
await bootstrapCluster(rig, undefined, {}, "[lease]\nttl_ms = 10000\n\n");
const { expect, ctl, home, unit } = openCluster(rig, 240_000);
const directory = rig.storage.directory;

const composeFile = (service: string, rest = ""): string => `
x-flotilla: { failover_delay: 5s }
volumes: { site: }
services:
  app:
    build: image
    command: httpd -f -p 80 -h /site
    stop_grace_period: 1s
    volumes: ["site:/site"]
    ${service}
${rest}`;

const projects = {
  front: composeFile(
    'ports: ["8080:80"]\n    networks: [default, back, inner]',
    "networks: { back: , inner: { internal: true } }",
  ),
  second: composeFile(
    'networks: [front_default]\n    x-flotilla: { routes: ["http://second.test"], port: 80 }',
    "networks: { front_default: { external: true } }",
  ),
};

/** The page or the error, over a new connection: an old one would outlive the rules. */
const page = (host: string, port: number): Promise<string> =>
  new Promise((resolve) => {
    const options = {
      host,
      port,
      agent: false,
      headers: { host: "second.test" },
      signal: AbortSignal.timeout(2_000),
    };

    get(options, (response) => {
      response.on("data", (data) => resolve(String(data).trim())).on("close", () => resolve(""));
    }).on("error", (error) => resolve(String(error)));
  });

const onHome = async (script: string): Promise<string> =>
  (await home("front.service")).exec("sh", "-ec", script);

const containers = (): Promise<string> => onHome("podman ps -aq | sort");

let lost: unknown;

const served = "front,second,second,front";

/** The published port, the route through two proxies, and one project as the other sees it. */
async function pages(): Promise<string> {
  const own = await home("front.service");
  const other = rig.machines.find((one) => one !== own && one !== lost)!;
  const request = "busybox timeout 3 busybox wget -qO- front-app-1.front_default";

  const texts = await Promise.all([
    page(own.address, 8080),
    page(own.address, 80),
    page(other.address, 80),
    runInProject(home, "second", "app", request).catch(String),
  ]);

  return texts.map((text) => text.trim()).join();
}

async function expectServed(limitMs = 40_000): Promise<void> {
  try {
    await waitUntil(limitMs, "both projects answer", async () => (await pages().catch(String)) === served);
  } catch (error) {
    console.log(await pages().catch(String), (await ctl(["cluster", "status"])).stdout);
    console.log(
      await onHome(
        "journalctl -n 30 -u flotilla-firewall; nft list table ip flotilla; iptables -S | grep FLOT || :",
      ),
    );

    throw error;
  }
}

test("projects that share a network run together, and find each other by Compose's names", async () => {
  await expect("start", "caddy.service.njk");

  for (const [name, text] of Object.entries(projects)) {
    mkdirSync(`${directory}/${name}/image`, { recursive: true });
    writeFileSync(`${directory}/${name}/compose.yaml`, text);
    writeFileSync(`${directory}/${name}/image/Dockerfile`, "FROM scratch\nADD root.tar /\nENV PATH=/bin\n");

    await rig.machines[0]!.exec(
      "sh",
      "-ec",
      `mkdir -p /root/i/bin /root/i/site; cd /root/i; cp /usr/bin/busybox bin
      for name in sh httpd; do ln -sf busybox bin/$name; done; tar -cf /srv/nas/${name}/image/root.tar .`,
    );

    await expect("apply", `${directory}/${name}`);
    await runInProject(home, name, "app", `echo ${name} >/site/index.html`);
  }

  await expectServed();
  assert.not.match(await onHome("journalctl -u flotilla-firewall"), "restoring");
  for (const name of Object.keys(projects)) await expect("diff", `${directory}/${name}`);
});

test("the port of a route is closed to hosts outside the cluster", async () => {
  const port = Number((await onHome("podman port second-app")).split(":").at(-1));
  assert.match(await page((await home("front.service")).address, port), "ECONNREFUSED");
});

const signal = (name: string): string => `systemctl kill --kill-whom=main -s ${name} flotilla-firewall`;
const clusterPorts = ["22", "80", "7400", "7401"];

for (const [name, steps] of Object.entries({
  nftables: ["systemctl restart nftables", "systemctl stop nftables"],
  ufw: [`ufw allow ${clusterPorts}/tcp; ufw --force enable`, "ufw reload", "ufw disable"],
  firewalld: [
    // Where it is enabled, as on Debian, that service would undo the damage of the reload before the test has seen it.
    `systemctl mask netavark-firewalld-reload
    firewall-offline-cmd ${clusterPorts.map((port) => `--add-port=${port}/tcp`).join(" ")}; systemctl start firewalld`,
    "firewall-cmd --reload",
    "systemctl stop firewalld",
  ],
})) {
  test(`ports, routes and names survive ${name} without a restart`, async () => {
    const before = await containers();
    for (const step of steps) {
      // Each step but the last must do damage, or the test would prove nothing.
      await onHome(`${signal("STOP")}; ${step}`);
      const damaged = await pages();
      await onHome(signal("CONT"));
      await expectServed();
      if (step !== steps.at(-1)) assert.is.not(damaged, served, step);
    }

    assert.is(await containers(), before);
  });
}

test("a port that the administrator has blocked is reported, and nothing restarts", async () => {
  const before = await containers();
  await onHome(`nft 'add table inet own; add chain inet own out { type filter hook forward priority 0; }
    add rule inet own out meta l4proto tcp ct original proto-dst 8080 drop'`);

  try {
    await waitUntil(90_000, "the warning", async () =>
      Boolean((await unit("front-app.service"))?.portWarning),
    );
    assert.match((await ctl(["cluster", "status"])).stdout, /cannot\s+connect\s+to\s+port\s+8080/);
  } finally {
    await onHome("nft delete table inet own");
  }

  assert.is(await containers(), before);
});

test("containers start after a prune, although another network has taken their subnet", async () => {
  await expect("stop", "front-app", "second-app");
  assert.match(await onHome("podman system prune -f; podman network create other"), "front_default");
  await expect("start", "front-app", "second-app");
  await expectServed();
});

test("the projects move together, with their data", async () => {
  const before = await home("front.service");
  await expect("move", "second");
  assert.is.not((await home("front.service")).name, before.name);
  await expectServed();
});

test("a drain keeps the projects together", async () => {
  const { name } = await home("front.service");
  await expect("machine", "drain", name);
  await expect("machine", "undrain", name);
  assert.is.not((await home("front.service")).name, name);
  await expectServed();
});

test("the projects fail over together, with their data", async () => {
  for (const name of Object.keys(projects)) await expect("backup", "run", name);
  const machine = await home("front.service");
  lost = machine;
  await machine.kill();
  await expectServed(150_000);
});

test("a project keeps the network when the one that defines it is destroyed", async () => {
  await expect("destroy", "front");
  await expect("restart", "second-app");

  const { address } = await home("second.service");
  await waitUntil(40_000, "the route works", async () => (await page(address, 80)) === "second");
});

test.run();
