import "../../features.ts";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { poolDirectory } from "../../../src/features/datasets/options/data.ts";
import { skipFileIf } from "../../needs.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { hasBtrfs } from "../fixtures/local-disks.ts";
import { poolPackages } from "../fixtures/pool.ts";
import { openScene } from "../fixtures/scene.ts";

// One service goes through every layout: one directory, two directories, and the pool. It has DynamicUser=, and keeps writing.

skipFileIf(hasBtrfs() ? undefined : "the kernel has no btrfs");
const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 6000\ngrace_ms = 3000\n", poolPackages);
const { expect, refused, write, rig } = scene;
const clusterFile = `${rig.directory}/operator/cluster.toml`;
write("restic.env", "RESTIC_PASSWORD=p");

const service = (...lines) =>
  write(
    "app.service",
    ...["[Service]", "DynamicUser=yes", "StateDirectory=db uploads"],
    "ExecStart=/bin/sh -c 'while echo x >>/var/lib/db/log; do sleep 0.05; done'",
    ...[
      "[X-Flotilla]",
      "DataBackup=/srv/nas/backups/app",
      "DataStandby=yes",
      "DataInterval=1h",
      "FailoverDelay=0",
      ...lines,
    ],
  );

const both = ["Data=/var/lib/db", "Data=/var/lib/uploads"];
const onHome = async (script) => (await (await scene.home("app.service")).exec("sh", "-ec", script)).trim();
const mark = (text) => onHome(`echo ${text} | tee /var/lib/db/mark >/var/lib/uploads/mark`);
const marks = () => onHome('echo "$(cat /var/lib/db/mark) $(cat /var/lib/uploads/mark)"');

let firstSnapshot = "";

async function expectMove(text) {
  const from = await scene.home("app.service");
  await mark(text);
  await expect("move", "app");
  assert.is.not((await scene.home("app.service")).name, from.name);
  assert.is(await marks(), `${text} ${text}`);
}

test("a service with DynamicUser= is backed up while it writes", async () => {
  await expect("start", service("Data=/var/lib/db"));
  await mark("first");
  await expect("backup", "run", "app");
  assert.match(await expect("backup", "verify", "app"), "bytes only");
  assert.match(
    await expect("journal", "--lines=50", "flotilla-archive@app.service"),
    /paused app for \d+ ms/,
  );
});

test("a second directory joins the dataset with its files, and both move", async () => {
  await expect("start", "--replace", service(...both));
  assert.is(await marks(), "first first");

  const [{ id }] = JSON.parse(await expect("backup", "list", "app", "--json")).snapshots;
  await onHome("echo later >/var/lib/uploads/mark");
  await expect("backup", "restore", "app", "--yes", "--snapshot", id);
  assert.match(await marks(), /later$/, "the snapshot is older than the second directory");

  await mark("first");
  await expect("backup", "run", "app");

  firstSnapshot = JSON.parse(await expect("backup", "list", "app", "--json")).snapshots.at(-1).id;
  await expectMove("second");
});

test("a definition that would hide data is refused", async () => {
  const { stderr } = await refused("start", "--replace", service("Data=/var/lib/db"));
  assert.match(stderr, "would no longer see its data in /var/lib/private/db.dataset/var/lib/private/uploads");
  assert.match((await refused("data", "import", "app", "--yes")).stderr, "set pool in cluster.toml");
});

test("one command moves the data into the pool, and earlier snapshots still restore", async () => {
  writeFileSync(clusterFile, `pool = { size = "1G" }\n${readFileSync(clusterFile, "utf8")}`);
  await expect("bootstrap", clusterFile, "--yes");

  await mark("third");
  assert.match(await expect("data", "import", "app", "--yes"), "Imported app.service");
  assert.is(await marks(), "third third");
  assert.is(await onHome("stat -fc %T /var/lib/db/ /var/lib/uploads/ | xargs"), "btrfs btrfs");

  const listing = await expect("data", "list", "app");
  assert.match(listing, new RegExp(`replica\\s.*${poolDirectory}/app.service.copies`), listing);
  await expect("backup", "verify", "app", "--standby");
  await expect("backup", "restore", "app", "--yes", "--snapshot", firstSnapshot);
  assert.is(await marks(), "first first");
});

test("in the pool, the service moves and fails over", async () => {
  await expectMove("fourth");
  await mark("fifth");
  await expect("backup", "run", "app");

  const lost = await scene.home("app.service");
  await lost.kill();
  await waitUntil(60_000, "it runs elsewhere", async () => (await marks().catch(() => "")) === "fifth fifth");
  await lost.boot();
  await scene.untilWhole();
});

test("a new service lands in the pool, and owns its directory", async () => {
  const lines = ["User=ops", "ExecStart=/bin/sh -c 'id -un >/srv/new/user; exec sleep infinity'"];
  await expect(
    "start",
    write("new.service", "[Service]", ...lines, "[X-Flotilla]", "Data=/srv/new", "DataStandby=yes"),
  );

  const home = await scene.home("new.service");
  assert.is(await home.exec("cat", `${poolDirectory}/new.service/srv/new/user`), "ops\n");
  await expect("destroy", "new");
  await expect("data", "delete", "new", "--yes");
  assert.is(await scene.onAll(`ls -d ${poolDirectory}/new* 2>/dev/null; findmnt /srv/new; true`), "");
});

test("a kept service has its data after uninstall and a reboot", async () => {
  const home = await scene.home("app.service");
  await expect("uninstall", clusterFile, "--keep-services", "--yes");

  await home.exec("sync", "-f", "/var/lib/db");
  await home.kill();
  await home.boot();

  await waitUntil(60_000, "it runs", () =>
    home.exec("systemctl", "is-active", "app").then(Boolean, () => false),
  );
  assert.is(await home.exec("cat", "/var/lib/db/mark", "/var/lib/uploads/mark"), "fifth\nfifth\n");
});

test.run();
