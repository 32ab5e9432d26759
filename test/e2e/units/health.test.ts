import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { HistoryAnswer } from "../../../src/api/contract/unit.ts";
import { unitFile } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene, stateOf } from "../fixtures/scene.ts";

// Units that say how their health is checked, and where units were: asked and shown as a person would.

const scene = await openScene(import.meta.url);
const { expect, refused, write } = scene;
const quick = ["HealthInterval=500ms", "HealthTimeout=500ms", "HealthStartPeriod=0", "HealthRetries=2"];
const healthOf = async (unit: string) => (await scene.unit(unit))?.health?.status;

const untilHealth = (unit: string, health: string) =>
  waitUntil(20_000, `${unit} is ${health}`, async () => (await healthOf(unit)) === health);

const historyOf = async (unit: string) =>
  (JSON.parse(await expect("history", unit, "--json")) as HistoryAnswer[])[0]!;

const server = (port: number) =>
  `ExecStart=/usr/bin/redis-server --port ${port} --bind 127.0.0.1 --save "" --appendonly no --dir /tmp`;

test("redis, tcp, http and a command: each says how it is", async () => {
  const checks = {
    "ask-redis.service": [server(7001), "redis:7001"],
    "ask-tcp.service": [server(7002), "tcp:7002"],
    "ask-http.service": [server(7003), "http:7003/"],
    "ask-exec.service": ["ExecStart=/bin/sleep infinity", "exec:test -e /run/flotilla && test ! -e /run/ill"],
    "ask-long.service": ["ExecStart=/bin/sleep infinity", "exec:sleep 60"],
    "ask-shut.service": ["ExecStart=/bin/sleep infinity", "tcp:7999"],
  };

  for (const [name, [start = "", check = ""]] of Object.entries(checks)) {
    await expect(
      "start",
      "--no-block",
      write(name, "[Service]", start, "[X-Flotilla]", `HealthCheck=${check}`, ...quick),
    );
  }

  for (const name of ["ask-redis.service", "ask-tcp.service", "ask-exec.service"]) {
    await untilHealth(name, "healthy");
  }

  // A redis that is sent a GET closes the connection without a word.
  for (const name of ["ask-http.service", "ask-long.service", "ask-shut.service"]) {
    await untilHealth(name, "unhealthy");
  }

  const reasonOf = async (name: string) => (await scene.unit(name))?.health?.reason ?? "";
  assert.match(await reasonOf("ask-http.service"), /port 7003/);
  assert.match(await reasonOf("ask-long.service"), "timed out after 0.5 s");
  assert.match(await reasonOf("ask-shut.service"), /port 7999.*refused/i);

  const listed = await expect("list-units", "--fields=unit,health", "ask-*");
  assert.match(listed, /ask-redis\.service\s+healthy/);
  assert.match(listed, /ask-shut\.service\s+unhealthy/);
  assert.match(await expect("status", "ask-shut.service"), /Health: unhealthy since .*7999/);
  assert.match(
    await expect("events", "--unit", "ask-shut.service"),
    /ask-shut\.service is unhealthy on machine/,
  );

  const home = await scene.home("ask-long.service");
  await waitUntil(
    5_000,
    "no check goes on",
    async () => !(await home.exec("ps", "-eo", "args")).includes("sleep 60"),
  );
});

test("a frozen process is started anew, and one that is ill only here moves", async () => {
  const remedy = (kind: string) => [...quick, `OnUnhealthy=${kind}`];
  await expect(
    "start",
    write(
      "frozen.service",
      "[Service]",
      server(7004),
      "[X-Flotilla]",
      "HealthCheck=redis:7004",
      ...remedy("restart"),
    ),
  );

  await untilHealth("frozen.service", "healthy");
  const home = await scene.home("frozen.service");
  const pid = (await home.exec("systemctl", "show", "frozen.service", "-P", "MainPID")).trim();
  await home.exec("kill", "-STOP", pid);
  await untilHealth("frozen.service", "unhealthy");
  await untilHealth("frozen.service", "healthy");
  assert.is.not((await home.exec("systemctl", "show", "frozen.service", "-P", "MainPID")).trim(), pid);

  const lines = [
    "[Service]",
    "ExecStart=/bin/sleep infinity",
    "[X-Flotilla]",
    "HealthCheck=exec:test ! -e /run/ill",
  ];
  await expect("start", write("picky.service", ...lines, ...remedy("move")));

  await untilHealth("picky.service", "healthy");
  const first = await scene.home("picky.service");
  await first.exec("touch", "/run/ill");

  await waitUntil(20_000, "it has moved", async () => {
    const address = (await scene.unit("picky.service"))?.machine?.address;
    return address !== undefined && address !== first.address;
  });

  await untilHealth("picky.service", "healthy");
  assert.is(await stateOf(first, "picky.service"), "inactive");

  const { stays } = await historyOf("picky.service");
  assert.is(stays[0]?.why, "it was moved: the unit was unhealthy");
  assert.is(stays[0]?.proof, "stopped");
  assert.ok((stays[1]?.awayMs ?? 0) > 0);
});

test("what dies every 2 s moves though systemd restarts it, and a worker that ends well does not", async () => {
  const lines = (status: number) => [
    "[Service]",
    `ExecStart=/bin/sh -c 'sleep 2; test -e /run/well && exec sleep infinity; exit ${status}'`,
    "Restart=always",
    "[X-Flotilla]",
    "OnFailure=move",
  ];

  await expect("start", write("worker.service", ...lines(0)));
  await expect("start", write("dying.service", ...lines(1)));

  const first = await scene.home("dying.service");
  const worker = await scene.home("worker.service");

  await waitUntil(30_000, "it has moved", async () => {
    const address = (await scene.unit("dying.service"))?.machine?.address;
    return address !== undefined && address !== first.address;
  });

  assert.match(await expect("events", "--unit", "dying.service"), /failed 5 times within 1\d s/);
  await untilHealth("dying.service", "unhealthy");
  await (await scene.home("dying.service")).exec("touch", "/run/well");
  await waitUntil(30_000, "it runs steadily", async () => (await healthOf("dying.service")) === undefined);
  assert.is((await scene.home("worker.service")).name, worker.name);
  await expect("destroy", "dying.service", "worker.service");
});

test("a redis on a mount that answers nothing any more moves with it, and keeps what it has", async () => {
  await expect("load", unitFile("mnt-data.mount"));
  const text = readFileSync(unitFile("app-redis.service"), "utf8");
  const lines = ["[X-Flotilla]", "HealthCheck=redis:6379", ...quick, "OnUnhealthy=move"];
  await expect("start", write("app-redis.service", text, ...lines));

  await untilHealth("app-redis.service", "healthy");
  const first = await scene.home("app-redis.service");
  assert.match(await first.exec("redis-cli", "set", "kept", "yes"), "OK");

  const pid = (await first.exec("systemctl", "show", "app-redis.service", "-P", "MainPID")).trim();
  await first.exec("kill", "-STOP", pid);

  await waitUntil(30_000, "it is elsewhere", async () => {
    const unit = await scene.unit("app-redis.service");
    return unit?.machine?.address !== first.address && unit?.health?.status === "healthy";
  });

  const second = await scene.home("app-redis.service");
  assert.is((await second.exec("redis-cli", "get", "kept")).trim(), "yes");
  assert.equal(await scene.whereActive("mnt-data.mount"), [second.name]);
  assert.is((await historyOf("app-redis.service")).stays.at(-2)?.proof, "stopped");
  await expect("destroy", "app-redis.service");
});

test("history and events tell of a power cut", async () => {
  const beganMs = Date.now();
  await expect("load", unitFile("mnt-data.mount"));
  await expect("start", unitFile("app-redis.service"));

  const home = await scene.home("app-redis.service");
  const since = (
    JSON.parse((await expect("events", "--json")).trim().split("\n").at(-1) ?? "{}") as { id: string }
  ).id;

  home.partition();
  await home.kill();

  await waitUntil(30_000, "redis is elsewhere", async () => {
    const unit = await scene.unit("app-redis.service").catch(() => undefined);
    return unit?.machine?.address !== home.address && unit?.observed[0]?.active === "active";
  });

  const { stays } = await historyOf("app-redis.service");
  assert.is(stays[0]?.machine.address, home.address);
  assert.is(stays[0]?.proof, "lease-bound");
  assert.match(stays[0]?.why ?? "", /its machine was lost/);

  const awayMs = stays[1]?.awayMs ?? 0;

  // The downtime includes the wait for the lease, and lies within this test.
  assert.ok(awayMs > 3_000 && awayMs < Date.now() - beganMs, `away for ${awayMs} ms`);
  const told = await expect("events", "--since", since, "--machine", home.address);
  assert.match(told, /is suspect/);
  assert.match(told, /app-redis\.service released/);
  assert.match(await expect("history", "app-redis"), /lease-bound\s+its machine was lost/);
  assert.match(await expect("list-machines", "--fields=machine,state,role,units"), /leader/);
  assert.is((await refused("history", "nothing")).code, 1);
});

test.run();
