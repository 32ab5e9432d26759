import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { openContainerRig, podmanPackages, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { runInProject } from "../fixtures/compose.ts";
import { bootstrapWithPool, poolPackages } from "../fixtures/pool.ts";

// An empty file that a Compose project mounts, and that becomes a SQLite database.

skipFileIf(rigAvailable());

const packages = [...podmanPackages, "busybox-static", "sqlite3", ...poolPackages];
const rig = await openContainerRig({ name: "test-compose-sqlite", machines: 3, packages }, [
  "/var/lib/containers",
]);

useOwnPodmanStorage(rig);
const { ctl, home } = await bootstrapWithPool(rig, "1G", "[lease]\nttl_ms = 30000\n");
const directory = `${rig.storage.directory}/shop`;
const inside = async (script: string) => (await runInProject(home, "shop", "app", script)).trim();

async function succeed(...words: string[]): Promise<void> {
  const { code, stderr } = await ctl([...words, "--timeout", "180"]);
  assert.is(code, 0, stderr);
}

/** The program ends without a checkpoint, as in a crash. */
const commit = () =>
  inside(
    `sqlite3 "/my data/store" ".dbconfig no_ckpt_on_close on" "PRAGMA journal_mode=WAL" "CREATE TABLE IF NOT EXISTS t(a)" "INSERT INTO t VALUES(1)"`,
  );

const rows = () => inside(`sqlite3 "/my data/store" "SELECT count(*) FROM t"`);

test("its committed rows survive a restart and a move, and other files still work", async () => {
  const volumes = ["./store:/my data/store", "./plain:/plain", "./notes:/notes"];
  const app = {
    build: "image",
    command: "sleep 9999",
    stop_signal: "SIGKILL",
    network_mode: "none",
    volumes,
  };

  mkdirSync(`${directory}/image`, { recursive: true });
  writeFileSync(`${directory}/compose.yaml`, `services: ${JSON.stringify({ app })}\n`);
  writeFileSync(`${directory}/image/Dockerfile`, "FROM scratch\nADD root.tar /\nENV PATH=/bin:/usr/bin\n");
  for (const name of ["store", "plain", "notes"]) writeFileSync(`${directory}/${name}`, "");

  await (rig.machines[1] as Machine).exec(
    "sh",
    "-ec",
    `mkdir -p /root/i/bin; cd /root/i; cp /usr/bin/busybox bin; for name in sh sleep cat; do ln -s busybox bin/$name; done
    cp -L --parents /usr/bin/sqlite3 $(ldd /usr/bin/sqlite3 | grep -o '/[^ ]*') .; tar -cf /srv/nas/shop/image/root.tar .`,
  );

  await succeed("apply", directory);
  await commit();
  await inside(`echo text >/notes; sqlite3 /plain "CREATE TABLE t(a)" "INSERT INTO t VALUES(7)"`);

  await succeed("restart", "shop");
  assert.is(await rows(), "1");

  await commit();
  await succeed("move", "shop");
  assert.is(await rows(), "2");
  assert.is(await inside(`cat /notes; echo /notes*; sqlite3 /plain "SELECT a FROM t"`), "text\n/notes\n7");
  assert.match((await ctl(["apply", directory])).stderr, "mounts the SQLite database");
});

test.run();
