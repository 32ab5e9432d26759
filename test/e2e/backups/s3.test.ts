import { readdirSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { missing, skipFileIf } from "../../needs.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { createS3Server, installRclone } from "../fixtures/s3-server.ts";
import { openScene } from "../fixtures/scene.ts";

skipFileIf(missing("micromamba"));

// The two releases have restic 0.14 and 0.18.
const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 15000\n", [], {
  releases: ["bookworm", "trixie"],
});

const { expect, refused, rig } = scene;
const s3 = createS3Server(rig, installRclone());
const service = "notes.service";

const unit = scene.write(
  service,
  "[Service]\nStateDirectory=notes\nExecStart=/bin/sleep infinity",
  "[X-Flotilla]\nData=/var/lib/notes\nDataBackup=yes\nDataInterval=1h",
);

// Without a key, restic asks the cloud's metadata service for one. Every case has a key, and no machine has a route off the bridge.
await scene.onAll(
  `sed -i /^Gateway=/d /etc/systemd/network/*.network && sync -f /etc && ip route del default && networkctl reload`,
);

const useKey = ({ id, secret }) =>
  scene.write(
    "restic.env",
    `RESTIC_REPOSITORY=s3:${s3.url}/backups/notes\nRESTIC_PASSWORD=test-password`,
    `AWS_ACCESS_KEY_ID=${id}\nAWS_SECRET_ACCESS_KEY=${secret}`,
  );

const onHome = async (script) => (await scene.home(service)).exec("sh", "-ec", script);
const checksums = () => onHome("cd /var/lib/notes; sha256sum *");

const untilActive = () =>
  waitUntil(180_000, "the service runs", async () => (await scene.whereActive(service)).length === 1);

async function saveNewData() {
  await onHome("head -c 20M /dev/urandom >/var/lib/notes/large; date +%N >>/var/lib/notes/log");
  await expect("backup", "run", service);
  return checksums();
}

test.before.each(async () => {
  assert.is(await scene.onAll("ip route show default"), "");
  await s3.start();
});

test.after(s3.stop);

test("with a wrong key the service does not start, and the error says why", async () => {
  useKey({ ...s3.key, secret: "wrong-secret" });
  const { stderr } = await refused("start", unit);
  assert.match(stderr, /signature/i);
  assert.not.match(stderr, "wrong-secret");
  assert.equal(await scene.whereActive(service), []);
  assert.equal(readdirSync(s3.directory), []);
});

test("with the right key the bucket is created, and a backup passes verification", async () => {
  useKey(s3.key);
  await expect("start", "--replace", unit);

  await saveNewData();
  assert.ok(readdirSync(`${s3.directory}/backups/notes/snapshots`).length > 0);
  assert.match(await expect("backup", "verify", service), "restored 2 files");
  assert.not.match(await scene.onAll("journalctl --output=cat"), s3.key.secret);
});

test("a restore brings deleted files back", async () => {
  const saved = await checksums();
  await onHome("rm /var/lib/notes/large");
  await expect("backup", "restore", service, "--yes");
  assert.is(await checksums(), saved);
});

for (const { name } of rig.machines.slice(0, 2)) {
  test(`on ${name}, a revoked key and an outage are told apart, and the service keeps running`, async () => {
    if ((await scene.home(service)).name !== name) await expect("move", service, name);
    const errors: string[] = [];
    for (const fault of [() => s3.start("another-secret"), s3.stop]) {
      await fault();

      // restic 0.18 retries a listing through an outage, until the timeout.
      const results = await Promise.all([
        refused("backup", "run", service),
        refused("backup", "list", service, "--timeout=20"),
      ]);
      errors.push(...results.map(({ stderr }) => stderr));
    }

    for (const error of errors.slice(0, 2)) assert.match(error, "denied access");
    for (const error of errors.slice(2)) assert.match(error, "unreachable");
    assert.equal(await scene.whereActive(service), [name]);
  });
}

test("after the loss of its machine in an outage, the service waits for the store and gets its data", async () => {
  const saved = await saveNewData();
  const lost = await scene.home(service);
  const since = `--since=@${Math.floor(Date.now() / 1000)}`;
  await s3.stop();
  await lost.vanish();

  const survivors = rig.machines.filter((machine) => machine !== lost);
  await waitUntil(180_000, "a restore meets the outage", async () => {
    const journals = survivors.map((machine) =>
      machine.exec("journalctl", since, "--unit=flotilla-restore@notes"),
    );
    return (await Promise.all(journals)).join().includes("connection refused");
  });

  assert.equal(await scene.whereActive(service), []);
  await s3.start();
  await untilActive();
  assert.is(await checksums(), saved);
});

test.run();
