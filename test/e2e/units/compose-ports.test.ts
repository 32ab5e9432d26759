import { mkdirSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { setTimeout } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster, openCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";

// The only instance of a routed service has a published port, on which Podman listens before it forwards it.

skipFileIf(rigAvailable());

// The same image as in compose-network.test.ts.
const packages = ["busybox-static", "caddy", "ufw", "firewalld"];
const rig = await openPodmanRig({ name: "test-compose-ports", machines: 2, packages });
useOwnPodmanStorage(rig);
await bootstrapCluster(rig, undefined, {}, "[lease]\nttl_ms = 20000\n\n");
const { expect, ctl, home } = openCluster(rig, 120_000);
const project = `${rig.storage.directory}/shop`;

function writeProject(version: string, port = 3000): void {
  const text = `services:
  web:
    build: image
    command: httpd -f -p 3000 -h /site
    init: true
    environment: { VERSION: ${version} }
    ports: ["3000:3000"]
    x-flotilla: { routes: ["http://shop.test"], port: ${port} }
`;

  writeFileSync(`${project}/compose.yaml`, text);
}

/** The answer or the error. A proxy does not repeat a POST that it has sent. */
const post = (host: string, port = 80): Promise<string> =>
  new Promise((resolve) => {
    const options = {
      method: "POST",
      agent: false,
      headers: { host: "shop.test" },
      signal: AbortSignal.timeout(20_000),
    };

    request(`http://${host}:${port}/cgi-bin/version`, options, (response) => {
      response
        .on("data", (data) => resolve(String(data).trim()))
        .on("close", () => resolve(`${response.statusCode}`));
    })
      .on("error", (error) => resolve(String(error)))
      .end();
  });

/** The answers of all proxies during an apply. */
async function release(version: string): Promise<string[]> {
  writeProject(version);
  const answers: Promise<string>[] = [];
  const timer = setInterval(() => answers.push(...rig.machines.map(({ address }) => post(address))), 200);

  try {
    await expect("apply", project);
    await setTimeout(500);
  } finally {
    clearInterval(timer);
  }

  return Promise.all(answers);
}

test("the proxies reach the published port", async () => {
  mkdirSync(`${project}/image`, { recursive: true });
  writeFileSync(`${project}/image/Dockerfile`, "FROM scratch\nADD root.tar /\nENV PATH=/bin\n");

  await rig.machines[0]!.exec(
    "sh",
    "-ec",
    `mkdir -p /root/i/bin /root/i/site/cgi-bin; cd /root/i; cp /usr/bin/busybox bin
    printf %s "$0" >site/cgi-bin/version; chmod +x site/cgi-bin/version
    for name in sh httpd; do ln -s busybox bin/$name; done; tar -cf /srv/nas/shop/image/root.tar .`,
    '#!/bin/sh\nprintf "Content-Type: text/plain\\r\\n\\r\\n$VERSION"\n',
  );

  writeProject("v1");
  await expect("start", "caddy.service.njk");
  await expect("apply", project);

  for (const { address } of rig.machines) {
    await waitUntil(30_000, "the route works", async () => (await post(address)) === "v1");
  }
});

test("a release fails no request, and leaves no rule behind", async () => {
  assert.equal([...new Set(await release("v2"))].sort(), ["v1", "v2"]);
  const machine = await home("shop.service");
  assert.is(await post(machine.address, 3000), "v2");
  assert.not.match(await machine.exec("nft", "list", "tables"), "flotilla-starting");
});

test("the error for a route to a wrong port names the port of the container", async () => {
  writeProject("v2", 81);
  const { stdout, stderr } = await ctl(["apply", project, "--timeout", "25"]);
  assert.match(stdout + stderr, "port 81 of the container");
});

test.run();
