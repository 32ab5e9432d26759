import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { MockCloud, settingsFor, token } from "../fixtures/mock-cloud.ts";
import { openScene, startOf } from "../fixtures/scene.ts";

const LIMIT_MS = 60_000;
const API_PORT = 8099;
const scene = await openScene(import.meta.url, "", ["curl", "jq"]);
const { rig, write, expect } = scene;
const cloud = new MockCloud();
cloud.ip = rig.hostAddress.replace(/\d+$/, "50");
const port = await cloud.listen(rig.hostAddress);
const idOf = (machine: Machine): number => rig.machines.indexOf(machine) + 1;
const holder = (): Machine => rig.machines[(cloud.holder ?? 0) - 1];

const isServed = (): Promise<boolean> =>
  holder()
    .exec("sh", "-c", `ip addr | grep -qF ${cloud.ip}/ && nc -z ${cloud.ip} 8080`)
    .then(
      () => true,
      () => false,
    );

async function assertNotReady(reason: RegExp): Promise<void> {
  const { code, stdout } = await scene.ctl(["ready"]);
  assert.match(stdout, reason, stdout);
  assert.equal([code, stdout.includes(token)], [1, false]);
}

test.before(async () => {
  await expect("lease", "--ttl=10000", "--grace=3000");
  await scene.untilWhole();

  for (const machine of rig.machines) {
    await machine.exec(
      "sh",
      "-c",
      `mkdir -p /var/lib/cloud/data; echo ${idOf(machine)} >/var/lib/cloud/data/instance-id`,
    );

    await machine.exec(
      "systemd-run",
      `--socket-property=ListenStream=127.0.0.1:${API_PORT}`,
      "/lib/systemd/systemd-socket-proxyd",
      `${rig.hostAddress}:${port}`,
    );
  }
});

test("a start has the provider route the address", async () => {
  write("cloud.env", settingsFor(API_PORT));
  const options = ["[X-Flotilla]", `Address=${cloud.ip}`, "AddressHook=hetzner:cloud.env"];
  write("web.service", "[Service]", `ExecStart=/bin/nc -dkl ${cloud.ip} 8080`, ...options);
  await expect("apply", `${rig.directory}/units`);
  assert.equal(cloud.moves, [idOf(await scene.home("web.service"))]);
  await waitUntil(LIMIT_MS, "the service answers", isServed);
});

test("ready notices a token that no longer works and a missing program, while the service keeps running", async () => {
  const start = await startOf(holder(), "web.service");
  try {
    cloud.access = "read";
    await assertNotReady(/cannot start on .*hetzner:cloud.env.*HTTP 403/);
    cloud.access = "none";
    await assertNotReady(/HTTP 401/);

    await waitUntil(LIMIT_MS, "the holder logs it", async () =>
      (await holder().exec("journalctl", "-u", "flotilla-address@*")).includes("cannot verify the route"),
    );
  } finally {
    cloud.access = "write";
  }

  await scene.onAll("mv /usr/bin/jq /root/");
  await assertNotReady(/jq is not installed/).finally(() => scene.onAll("mv /root/jq /usr/bin/"));
  await expect("ready");
  assert.equal([await startOf(holder(), "web.service"), cloud.moves.length], [start, 1]);
  assert.not.match(
    await scene.onAll("journalctl -a --output-fields=MESSAGE,_CMDLINE -o cat | grep -a t0ken; true"),
    token,
  );
});

test("an apply replaces a revoked token", async () => {
  cloud.token = `${token}-2`;
  write("cloud.env", settingsFor(API_PORT).replaceAll(token, cloud.token));
  await expect("apply", `${rig.directory}/units`);
  await expect("ready");
  await waitUntil(LIMIT_MS, "the service answers", isServed);
});

test("the address fails over, and returns after a late request of the former holder", async () => {
  const first = holder();
  cloud.refusals = [
    [429, {}],
    [423, {}],
  ];

  await first.vanish();
  await waitUntil(LIMIT_MS, "the service answers elsewhere", async () => holder() !== first && isServed());

  const second = holder();
  assert.equal(await scene.whereActive("web.service"), [second.name]);

  cloud.holder = idOf(first);
  await waitUntil(LIMIT_MS, "the address is back", async () => holder() === second);
});

test("a stop ends the verification, and a refused start says why", async () => {
  await expect("stop", "web.service");

  await waitUntil(
    LIMIT_MS,
    "the address is released",
    async () => !/address\.sh|provider\.sh/.test(await holder().exec("ps", "-eo", "args", "-ww")),
  );

  cloud.access = "none";
  const { stderr } = await scene.refused("start", "web.service");
  assert.match(stderr, "the token was refused", stderr);
});

test.run();
