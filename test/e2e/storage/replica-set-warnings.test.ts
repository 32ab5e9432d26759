import { dirname } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { addDisks } from "../fixtures/local-disks.ts";
import { postgresqlPackages, postgresqlPrograms } from "../fixtures/postgresql.ts";
import { sqlOn, untilInSync } from "../fixtures/replica-set.ts";
import { openScene } from "../fixtures/scene.ts";

const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 8000\n", postgresqlPackages, {
  nspawnArguments: Array(3).fill(["--system-call-filter=bpf"]),
  // systemd enforces IPAddressDeny= only with cgroup v2 and BPF.
  hasCgroupV2: true,
});

await addDisks(scene.rig, "2G", "ext4");
const TEMPLATE = "postgresql@.service.njk";

test("start prints a risk of all instances once", async () => {
  const settings = [
    "name=db",
    "mount=/srv/local",
    "clients=any",
    `programs=${await postgresqlPrograms(scene.rig.machines[0])}`,
  ];

  settings.push("fencing=standbys", "arguments=-c wal_level=logical -c fsync=off");
  const { code, stderr } = await scene.ctl(["start", TEMPLATE, ...settings.map((one) => `--set=${one}`)]);
  assert.is(code, 0, stderr);
  assert.is(stderr.match(/^Warning: db@1.*db@2.*db@3.*fsync is off/gm)?.length, 1, stderr);
});

test("a second replica set with the same port is refused", async () => {
  const { stderr } = await scene.refused("start", TEMPLATE, "--set=name=two");
  assert.match(stderr, /two@1\.service needs port 5432, which db@\d\.service uses/);
  await scene.expect("destroy", "two@*");
});

test("a logical slot that does not follow the primary is named, and the former primary drops it", async () => {
  const { primary } = await untilInSync(scene);
  await sqlOn(primary.host, "SELECT pg_create_logical_replication_slot('changes', 'pgoutput')");

  const isNamed = async () =>
    (await scene.ctl(["cluster", "status"])).stdout.includes("logical slot changes");

  await waitUntil(30_000, "the slot is named", isNamed);
  const { code, stderr } = await scene.ctl(["switchover", "db"]);
  assert.is(code, 0, stderr);
  assert.match(stderr, /^Warning: .*logical slot changes/m);
  assert.is(await sqlOn(primary.host, "SELECT count(*) FROM pg_replication_slots WHERE plugin <> ''"), "0");
});

test("a corrected clients parameter reaches a primary that locks out its standbys", async () => {
  await scene.expect("destroy", "db@*");
  await scene.expect("data", "forget", "db@.service", "--yes");

  const programs = await postgresqlPrograms(scene.rig.machines[0]);
  await scene.onAll("rm -rf /srv/local/db-data*");

  const applyWith = (clients: string, ...options: string[]) => {
    const settings = { name: "db", mount: "/srv/local", programs, clients: [clients] };
    const lines = Object.entries(settings).map(([key, value]) => `${key} = ${JSON.stringify(value)}`);
    const render = ["[[render]]", 'template = "postgresql@.service"', "[render.set]"];
    return scene.ctl(["apply", dirname(scene.write("flotilla.toml", ...render, ...lines)), ...options]);
  };

  const wrong = await applyWith("192.0.2.0/24", "--timeout=20");
  assert.is.not(wrong.code, 0, wrong.stdout + wrong.stderr);
  assert.match(wrong.stderr, /IPAddressAllow= lacks/);

  await untilInSync(scene, 0);

  const corrected = await applyWith("any", "--timeout=120");
  assert.is(corrected.code, 0, corrected.stderr);

  const { primary } = await untilInSync(scene);
  await sqlOn(primary.host, "SET statement_timeout = 10000", "CREATE TABLE corrected ()");
});

test.run();
