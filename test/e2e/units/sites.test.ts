import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene } from "../fixtures/scene.ts";
import { openSite } from "../fixtures/web-load.ts";

// What the cluster says about a site with real proxies, and the change from a proxy on every machine to a single one.

const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 9000\n", ["caddy"]);
const { rig, write, expect, refused, ctl } = scene;
const directory = `${rig.directory}/units`;
const single = `issuer = "internal", address = "${rig.hostAddress.replace(/\d+$/, "50")}/24"`;
const LIMIT_MS = 120_000;

const writeProxy = (settings) =>
  write("flotilla.toml", "[[render]]", 'template = "caddy.service"', `set = { ${settings} }`);

async function applyProxy(settings) {
  writeProxy(settings);
  await expect("apply", directory);
  await waitUntil(LIMIT_MS, "the site works", async () => !(await scene.unit("web.service")).siteFaults);
}

test("status names the host, the machines and Caddy's reason, and remains successful", async () => {
  write(
    "web.service",
    "[Service]",
    "ExecStart=/usr/bin/caddy respond --listen :8080 ahoy",
    "[X-Flotilla]",
    "Port=http:8080",
    "Route=web.example.test",
  );

  writeProxy(`issuer = "https://127.0.0.1:9/directory"`);
  const { code, stderr } = await ctl(["apply", directory]);
  assert.is(code, 0, stderr);
  assert.is(stderr.match(/in plain text/g)?.length, 1, stderr);

  await waitUntil(LIMIT_MS, "status warns", async () =>
    (await expect("cluster", "status")).includes("for visitors"),
  );

  const status = await expect("cluster", "status", "--check");
  assert.match(
    status,
    /web.example.test fails.*m1, m2, m3, there is no certificate; Caddy: .*refused/,
    status,
  );
  assert.match(await expect("ready"), "If one of m1, m2, m3 fails, visitors");
});

test("with all machines up, the proxy gets an address", async () => {
  await applyProxy(single);
  assert.match((await ctl(["ready"])).stdout, "failed over with its address");
  await expect("destroy", "ingress.service");
});

test("a proxy from start takes the place of the fallback, under any name", async () => {
  for (const name of ["edge", "ingress"]) {
    await applyProxy('issuer = "internal", fallback = true');
    await expect("start", "caddy.service.njk", `--set=name=${name}`, "--set=issuer=internal");
    assert.not.match(await expect("cat", name), "X-FallbackProxy");

    for (const { address } of rig.machines) {
      const ask = openSite({ url: "https://web.example.test", addresses: [address] });
      await waitUntil(LIMIT_MS, `${address} serves the site`, () =>
        ask("/").then(
          ({ body }) => body === "ahoy",
          () => false,
        ),
      );
    }

    if (name === "edge") await expect("destroy", name);
  }
});

test("with a dead machine, that change stops nothing until the death is confirmed", async () => {
  const home = await scene.home("web.service");
  const victim = rig.machines.findLast(({ name }) => name !== home.name);
  const invocation = () => home.exec("systemctl", "show", "-P", "InvocationID", "ingress");
  const before = await invocation();

  await victim.vanish();
  await waitUntil(LIMIT_MS, "the machine is lost", async () =>
    /\blost\b/.test((await ctl(["cluster", "status"])).stdout),
  );

  writeProxy(single);
  for (const command of ["diff", "apply"]) {
    assert.match((await refused(command, directory)).stderr, /not stopped.*confirm-dead/s);
  }

  assert.is(await invocation(), before);
  await expect("machine", "confirm-dead", victim.address, "--confirm", victim.address);
  await applyProxy(single);
});

test.run();
