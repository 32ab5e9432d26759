import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene, startOf, stateOf } from "../fixtures/scene.ts";

const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 8000\n");
const app = "app.service";
const backup = "flotilla-backup@app.service";
const status = (): Promise<string> => scene.expect("cluster", "status");
const onHome = async (script: string): Promise<string> => (await scene.home(app)).exec("sh", "-ec", script);
const presentStart = async (): Promise<string> => startOf(await scene.home(app), app);

/** restic waits for as long as /run/hold-COMMAND exists. */
const slowRestic = `#!/bin/sh
for word; do while [ -f "/run/hold-$word" ]; do sleep 0.2; done; done
exec /usr/bin/restic "$@"`;

async function releaseBackup(): Promise<void> {
  await onHome("rm /run/hold-backup");
  const home = await scene.home(app);
  await waitUntil(60_000, "the backup ends", async () => (await stateOf(home, backup)) === "inactive");
}

test.before(async () => {
  await scene.onAll(`echo '${slowRestic}' >/usr/local/bin/restic; chmod +x /usr/local/bin/restic`);

  const unit = scene.write(
    app,
    "[Service]",
    "ExecStart=/bin/sh -c 'while date >>/var/lib/app/log; do sleep 0.05; done'",
    "StateDirectory=app",
    "[X-Flotilla]",
    "Data=/var/lib/app",
    "DataStandby=yes",
    "DataInterval=1h",
  );

  await scene.expect("start", unit);
  await waitUntil(60_000, "it has a replica", async () => Boolean((await scene.unit(app)).backup?.at));
});

test("a restore that has timed out does not replace the data later", async () => {
  await onHome("echo kept >/var/lib/app/note; touch /run/hold-restore");
  const { stderr } = await scene.refused("backup", "restore", app, "--yes", "--timeout=15");
  assert.match(stderr, "restarts with its previous data");

  await onHome("rm /run/hold-restore");
  await waitUntil(60_000, "it runs again", async () => (await scene.whereActive(app)).length === 1);
  assert.is(await onHome("cat /var/lib/app/note"), "kept\n");
});

test("a move that has timed out has shown its progress, and stops nothing", async () => {
  await onHome("touch /run/hold-backup");
  const before = await presentStart();
  const { code, stderr } = await scene.refused("move", app, "--timeout=35");
  assert.is(code, 6, stderr);
  assert.match(stderr, /taking a snapshot of app.service while it runs \(\d+ s\)\n.*nothing was stopped/s);
  assert.not.match(await status(), "is moving");

  await releaseBackup();
  assert.is(await presentStart(), before);
});

test("a killed client stops nothing through any member, and the status names the slow snapshots", async () => {
  await onHome("touch /run/hold-backup");
  const before = await presentStart();

  for (const machine of scene.rig.machines) {
    const output = await machine.exec("sh", "-c", `timeout -s KILL 12 flotillactl move ${app} 2>&1 || true`);
    assert.match(output, "taking a snapshot");
  }

  await releaseBackup();
  await waitUntil(30_000, "the move expires", async () => !(await status()).includes("is moving"));
  assert.is(await presentStart(), before);

  await waitUntil(60_000, "the status advises", async () =>
    /slow snapshots.*data import app.service/.test(await status()),
  );
  await scene.expect("cluster", "status", "--check");
});

test("a target without room is refused", async () => {
  const home = await scene.home(app);
  const target = scene.rig.machines.find((machine) => machine !== home);
  await onHome("head -c 4M /dev/urandom >/var/lib/app/large");
  await target.exec("sh", "-ec", "mkdir -p /var/lib/app; mount -t tmpfs -o size=1M none /var/lib/app");

  const { stderr } = await scene.refused("move", app, target.name);
  await target.exec("umount", "/var/lib/app");
  assert.match(stderr, /has 1M free .* nothing was stopped/);
});

test("a pending move is visible, and survives a change of leader", async () => {
  await onHome("touch /run/hold-backup");
  const from = await scene.home(app);
  const moved = scene.ctl(["move", app]);

  const untilPending = () =>
    waitUntil(60_000, "the move is pending", async () =>
      /app.service is moving .* taking a snapshot/.test(await status()),
    );

  await untilPending();
  const [, name] = /leader (\w+)/.exec(await status()) ?? [];
  await scene.rig.machines
    .find((machine) => machine.name === name)
    .exec("systemctl", "kill", "--signal=KILL", "flotillad");

  await scene.untilWhole();
  await Promise.race([untilPending(), moved]);
  await onHome("echo latest >/var/lib/app/note; rm /run/hold-backup");

  const { code, stderr } = await moved;
  assert.is(code, 0, stderr);
  assert.is.not((await scene.home(app)).name, from.name);
  assert.is(await onHome("cat /var/lib/app/note"), "latest\n");
});

test.run();
