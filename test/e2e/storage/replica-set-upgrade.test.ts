import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openFormerRelease } from "../fixtures/former-release.ts";
import { addDisks } from "../fixtures/local-disks.ts";
import { postgresqlPackages } from "../fixtures/postgresql.ts";
import { amcheck, sqlOn, startLedger, TRUST, untilInSync } from "../fixtures/replica-set.ts";
import { startOf } from "../fixtures/scene.ts";

// An upgrade replaces the built-in hook, but not the main process of a running instance.

const { rig, operator, old, current, write, clusterFile, cluster } = await openFormerRelease(
  import.meta.url,
  postgresqlPackages,
);

await addDisks(rig, "2G", "ext4");
const ledger = startLedger(rig.machines);
test.after(() => ledger.stop());

async function expectRecovery() {
  const roles = await untilInSync(cluster);
  const { lost, twoWriters } = await ledger.audit();
  assert.equal({ lost, twoWriters }, { lost: 0, twoWriters: 0 });

  await waitUntil(60_000, "ready succeeds", async () => (await cluster.ctl(["ready"])).code === 0);
  return roles;
}

test("the upgrade restarts no instance, and the new checks apply", async () => {
  await old("bootstrap", clusterFile, "--yes");
  write("pg_hba.conf", ...TRUST);

  const settings = ["name=db", "mount=/srv/local", "hba=pg_hba.conf"].map((one) => `--set=${one}`);
  await old("render", "postgresql@.service", ...settings, "-o", operator);
  await old("start", `${operator}/db@.service`);

  const { primary, standbys } = await untilInSync(cluster);
  const starts = () => Promise.all([primary, ...standbys].map(({ host, unit }) => startOf(host, unit)));
  const before = await starts();

  await current("bootstrap", clusterFile);
  await expectRecovery();

  await sqlOn(standbys[0].host, "SELECT pg_wal_replay_pause()");
  await waitUntil(30_000, "the pause is reported", async () =>
    /replay is paused/.test(await current("cluster", "status")),
  );

  await sqlOn(standbys[0].host, "SELECT pg_wal_replay_resume()");
  await expectRecovery();
  assert.equal(await starts(), before);
});

test("a standby from before the upgrade that is promoted by hand wins no election", async () => {
  const { primary, standbys } = await untilInSync(cluster);
  const stray = ["SET synchronous_commit = local", "CREATE TABLE stray AS SELECT generate_series(1, 200000)"];

  // The cluster stops such a server as soon as it notices, which may be before these statements end.
  await sqlOn(standbys[0].host, "SELECT pg_promote()", ...stray).catch((error) =>
    assert.match(error.message, "due to administrator command", error.message),
  );
  await primary.host.vanish();
  await primary.host.boot();

  const roles = await expectRecovery();
  assert.is(await sqlOn(roles.primary.host, "SELECT to_regclass('stray')"), "");
  assert.match(await standbys[0].host.exec("ls", "/srv/local"), "db-data.before-");
});

test("every instance can become the primary", async () => {
  for (const { host } of (await untilInSync(cluster)).standbys) {
    await old("switchover", "db", host.name);
    assert.is((await expectRecovery()).primary.host, host);
  }

  const { primary, standbys } = await untilInSync(cluster);
  await amcheck(primary.host, ...standbys.map(({ host }) => host));
});

test.run();
