import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, statSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { findReplicaEnd } from "../../../../src/features/datasets/scripts/replica-check.ts";
import { localConnection } from "../../../bootstrap/local-connection.ts";
import { missing, testUnless } from "../../../needs.ts";

// This machine is the standby. Its clock lags, because the snapshots are dated in the future.

const TAKEN = "2100-01-01T00:00:00.000Z";
const connection = localConnection("root", ["env"]);
let path = "";

test.before.each(() => {
  path = mkdtempSync(`${tmpdir()}/replica_end-`);
});

test.after.each(() => rmSync(path, { recursive: true }));

const btrfsEnd = () => findReplicaEnd(connection, { method: "btrfs", path });
const changedS = (file: string): number => Math.floor(statSync(file).ctimeMs / 1000);

function receive(serial: number, time: string, stamp = "_7-1"): string {
  const snapshot = `${path}/00000000000${serial}_000000000001_1_${time}_0123abcd_m1${stamp}`;
  mkdirSync(snapshot);
  return snapshot;
}

test("a lagging standby dates a btrfs snapshot and its confirmation by the sender's clock", async () => {
  const snapshot = receive(1, TAKEN);
  assert.is(await btrfsEnd(), Date.parse(TAKEN));

  const arrivedS = changedS(snapshot) - 3600;
  utimesSync(snapshot, arrivedS, arrivedS);
  assert.is(await btrfsEnd(), Date.parse(TAKEN) + 1000 * (changedS(snapshot) - arrivedS));
});

test("the wrong date of an earlier btrfs snapshot does not hide a restore", async () => {
  receive(1, TAKEN);
  const latest = receive(2, "2020-01-01T00:00:00.000Z");

  assert.is(Math.floor((await btrfsEnd())! / 1000), changedS(latest));
});

test("the sender's date counts on the leader's clock, unless it is in the future there", async () => {
  const snapshot = receive(1, TAKEN);
  const latestAt = Date.now() + 3_600_000;
  const end = (senderLagMs) =>
    findReplicaEnd(connection, { method: "btrfs", path }, { senderLagMs, latestAt });

  assert.is(await end(latestAt - Date.parse(TAKEN)), latestAt);
  assert.is(await end(0), 1000 * changedS(snapshot));
});

test("a btrfs snapshot of release 0.11.0 has no date", async () => {
  assert.is(await btrfsEnd(), undefined);

  receive(1, "2020-01-01T00:00:00.000Z", "");
  assert.is(await btrfsEnd(), undefined);
});

testUnless(missing("restic"))("a restic snapshot has the sender's date if it can be read", async () => {
  const env = { PATH: process.env.PATH, TZ: "UTC", RESTIC_REPOSITORY: path, RESTIC_PASSWORD: "right" };
  const end = (password?: string) => findReplicaEnd(connection, { method: "restic", path, password });
  assert.is(await end("right"), undefined);

  execFileSync("restic", ["--no-cache", "init"], { env });
  execFileSync("restic", ["--no-cache", "backup", "--time=2100-01-01 00:00:00", `${path}/config`], { env });

  assert.is(await end("right"), Date.parse(TAKEN));
  for (const password of ["wrong", undefined]) assert.ok((await end(password))! < Date.parse(TAKEN));
});

test.run();
