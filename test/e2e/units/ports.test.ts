import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene } from "../fixtures/scene.ts";

const scene = await openScene(import.meta.url, "", ["caddy"]);
const { rig, write, expect } = scene;
const directory = `${rig.directory}/units`;
const LIMIT_MS = 90_000;

const writeWeb = (host) =>
  write(
    "web.service",
    "[Service]",
    "DynamicUser=yes",
    `ExecStart=/usr/bin/caddy respond --listen ${host}:8081 web`,
    "[X-Flotilla]",
    "Port=http:8081",
    "HealthCheck=http:8081/",
    "OnUnhealthy=restart",
  );

const outputOf = async (...words) => {
  const { stdout, stderr } = await scene.ctl(words);
  return stdout + stderr;
};

test("a release that listens on loopback is rolled back", async () => {
  writeWeb("");
  write(
    "flotilla.toml",
    'start = ["web.service"]',
    "[[render]]",
    'template = "caddy.service"',
    'set = { routes = ["http://web.test=web.service"] }',
  );

  await expect("apply", directory);
  writeWeb("127.0.0.1");
  assert.match(await outputOf("apply", directory), /port 8081 listens on loopback only/);
  assert.not.match(await outputOf("cat", "web.service"), "127.0.0.1");
});

test("a firewall that blocks the proxies is reported, and the service keeps running", async () => {
  const home = await scene.home("web.service");

  // The machines have no packet filter. This drops the answers to other machines.
  const rule = ["ipproto", "tcp", "sport", "8081", "blackhole"];
  const pid = () => home.exec("systemctl", "show", "-p", "MainPID", "web.service");

  const isReported = async () =>
    /8081 is not reachable from the proxy/.test(await outputOf("cluster", "status"));

  const before = await pid();
  await home.exec("ip", "rule", "add", ...rule);
  await waitUntil(LIMIT_MS, "the firewall is reported", isReported);
  await home.exec("ip", "rule", "del", ...rule);
  await waitUntil(LIMIT_MS, "the problem ends", async () => !(await isReported()));
  assert.match(before, /MainPID=[1-9]/);
  assert.is(await pid(), before);
});

test("a neighbour's answer does not make a unit healthy", async () => {
  for (const machine of rig.machines) {
    await machine.exec(
      "systemd-run",
      "--unit=stranger",
      "/usr/bin/caddy",
      "respond",
      "--listen",
      ":8082",
      "stranger",
    );
  }

  for (const machine of rig.machines) {
    await machine.exec("sh", "-c", "until nc -z 127.0.0.1 8082; do sleep 0.1; done");
  }

  const options = ["[X-Flotilla]", "Port=http:8082", "HealthCheck=http:8082/"];
  const file = write("late.service", "[Service]", "ExecStart=/bin/sleep infinity", ...options);
  assert.match(
    await outputOf("start", file),
    /port 8082 is held by another process: caddy .* in stranger.service/,
  );
});

test("the port of a socket unit is its service's", async () => {
  const socket = write("echo.socket", "[Socket]", "ListenStream=8083");
  const lines = ["[Unit]", "Requires=echo.socket", "[Service]", "ExecStart=/bin/sleep infinity"];
  await expect("start", socket, write("echo.service", ...lines, "[X-Flotilla]", "Port=echo:8083"));
  assert.not.match(await outputOf("status", "echo.service"), "Health:");
});

test.run();
