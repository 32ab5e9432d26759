import { test } from "uvu";
import * as assert from "uvu/assert";
import { guardUnits, leaseTarget } from "../../../src/core/lease/paths.ts";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { unitFile } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openScene, startOf } from "../fixtures/scene.ts";

// What upgrades do to a machine: exclusive units keep their process, and the machine is as good as before.

const scene = await openScene(import.meta.url, "", ["needrestart"], { releases: ["trixie", "bookworm"] });
const { rig, expect } = scene;
const redis = "app-redis.service";
let home: Machine;

const events = async () => (await scene.client().call("GET /v1/events")).events;
const leaseSince = () => home.exec("systemctl", "show", leaseTarget, "--property=InvocationID");

/** Runs a command on redis's machine, which must not notice. */
async function undisturbed(...argv: string[]): Promise<string> {
  const before = [await startOf(home, redis), await leaseSince()];
  const known = (await events()).length;
  const output = await home.exec(...argv);
  await sleep(systemClock, 1_500);
  await scene.untilWhole();
  assert.equal([await startOf(home, redis), await leaseSince()], before);

  const suspicions = (await events()).slice(known).filter(({ kind }) => kind === "suspect");
  assert.equal(
    suspicions.map(({ message }) => message),
    [],
  );

  return output;
}

test("redis, on a machine that does not lead", async () => {
  await expect("load", unitFile("mnt-data.mount"));
  await expect("start", unitFile(redis));

  home = await scene.home(redis);
  const other = rig.machines.find(({ name }) => name !== home.name);
  if ((await scene.leader()).name === home.name) await expect("member", "transfer", other?.name ?? "");
  await scene.untilWhole();
});

test("the guards are restarted", () => undisturbed("systemctl", "restart", ...guardUnits));

test("PID 1 executes itself anew", () => undisturbed("systemctl", "daemon-reexec"));

test("needrestart after an upgrade of the C library", async () => {
  await home.exec("sh", "-c", "for f in /lib/*/libc.so.6; do cp $f $f.new && mv $f.new $f; done");

  // Its notification scripts exit without reading, which can kill it with SIGPIPE.
  await home.exec("sh", "-c", "echo '$nrconf{sendnotify} = 0;' >/etc/needrestart/conf.d/test.conf");
  const output = await undisturbed("needrestart", "-r", "a");
  const [restarted, deferred] = output.split("deferred");
  assert.match(restarted ?? "", "systemd-journald.service");
  for (const unit of [...guardUnits, redis]) assert.match(deferred ?? "", unit);
});

test("the bus and what hangs on it are restarted, and a later reboot moves redis in good order", async () => {
  await undisturbed("systemctl", "restart", "dbus", "systemd-logind", "systemd-journald", "ssh");
  const known = (await events()).length;
  await home.exec("systemctl", "--no-block", "reboot");

  const via = rig.machines.find(({ name }) => name !== home.name);
  await waitUntil(10_000, "redis runs elsewhere", async () => {
    const seen = await scene.unit(redis, via).catch(() => undefined);
    return seen?.machine?.address !== home.address && seen?.observed[0]?.active === "active";
  });

  const released = (await scene.client(via).call("GET /v1/events")).events
    .slice(known)
    .find(({ kind, unit }) => kind === "released" && unit === redis);
  assert.match(released?.message ?? "", "acknowledged");
});

test.after(() => rig.down());
test.run();
