import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { streamLogs } from "../../../src/features/diagnosis/commands/log-reader.ts";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";

// What journald, conmon and Podman make of a flood of lines, a long line, and a health check that fails.

skipFileIf(rigAvailable());
const rig = await openPodmanRig({ name: "test-diagnosis-output", machines: 1, packages: ["busybox-static"] });
useOwnPodmanStorage(rig);
const { ctl, expect, unit, client } = await bootstrapCluster(rig, undefined, {}, "[lease]\nttl_ms = 30000\n");
const shared = rig.storage.directory;
const [machine] = rig.machines;

const compose = `
x-base: &base { image: base, command: sleep 9999, stop_grace_period: 1s, network_mode: host }
services:
  web:
    <<: *base
    build: image
    command: [sh, -c, 'cat /long; exec sleep 9999']
    healthcheck: { test: [CMD, curl, -f, "http://localhost/"] }
  db:
    <<: *base
    healthcheck: { test: [CMD, sh, -c, 'echo connecting; sleep 777', "\${PASSWORD}"] }
  app:
    <<: *base
    depends_on: { db: { condition: service_healthy } }
`;

const long = "€".repeat(10_000);

test("apply names the program that a check lacks", async () => {
  mkdirSync(`${shared}/shop/image`, { recursive: true });
  writeFileSync(`${shared}/shop/compose.yaml`, compose);
  writeFileSync(`${shared}/shop/.env`, "PASSWORD=hunter2\n");
  writeFileSync(`${shared}/shop/image/long`, `${long}\n`);
  writeFileSync(`${shared}/shop/image/Dockerfile`, "FROM scratch\nADD root.tar long /\nENV PATH=/bin\n");

  await machine.exec(
    "sh",
    "-ec",
    `mkdir -p /root/i/bin; cd /root/i; cp /usr/bin/busybox bin; for name in sh cat sleep; do ln -s busybox bin/$name; done
    tar -cf /srv/nas/shop/image/root.tar .`,
  );

  const { stderr } = await ctl(["apply", `${shared}/shop`, "--timeout", "60"]);
  assert.match(
    stderr,
    /check of shop-web.service: curl -f http:\/\/localhost\/: .*\n.*curl.*not found/,
    stderr,
  );
});

test("why shows a check that hangs while others wait for it, without its password", async () => {
  const text = await expect("why", "shop");
  assert.match(text, /curl.*not found/, text);
  assert.match(text, /sh \.\.\.: no result within 5 s\n +\| connecting/, text);
  assert.not.match(text, "hunter2");
});

test("logs joins the line that conmon has split", async () => {
  assert.ok((await expect("logs", "shop-web")).split("\n").includes(`shop-web | ${long}`));
});

test("logs reports the lines that journald dropped, and resumes within a burst", async () => {
  const limit = "LogRateLimitIntervalSec=10\nLogRateLimitBurst=100";
  const command = "/bin/sh -c 'echo first; sleep 1; seq 3000; while sleep 1; do echo tick; done'";
  writeFileSync(`${shared}/flood.service`, `[Service]\nExecStart=${command}\n${limit}\n`);
  await expect("start", `${shared}/flood.service`);

  await waitUntil(90_000, "the notice", async () =>
    /-- journald: Suppressed \d+ messages/.test(await expect("logs", "-n", "all", "flood")),
  );

  await expect("stop", "flood");
  const query = { unit: "flood.service", machine: (await unit("flood.service")).machine.id, lines: 5000 };
  const all = [];
  await streamLogs(client(), query, (line) => all.unshift(line));

  const rest = [];
  await streamLogs(client(), { ...query, cursor: all[50].cursor }, (line) => rest.push(line));
  assert.equal(rest, all.slice(50));

  const followed = [];
  const following = streamLogs(client(), { ...query, cursor: all[50].cursor, follow: true }, (line) =>
    followed.push(line),
  );
  await Promise.race([following, waitUntil(60_000, "all lines", () => followed.length >= rest.length)]);

  // The stream has no other end.
  await Promise.all([machine.exec("systemctl", "restart", "flotillad"), Promise.allSettled([following])]);
  assert.equal(followed, rest);
});

test.run();
