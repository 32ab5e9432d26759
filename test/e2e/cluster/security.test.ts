import { mkdirSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { bootstrapCluster, unitFile } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { startOf } from "../fixtures/scene.ts";

// How much flotillad may do on its machine, and what is left to whoever was root there.

const rig = await openTestRig(import.meta.url, { machines: 4 });
mkdirSync(`${rig.storage.directory}/data`);

// The lease must outlast a change of leader while another rig runs.
const cluster = await bootstrapCluster(rig, undefined, {}, "[lease]\nttl_ms = 8000\n");
const { expect, client } = cluster;
const [, friend, stolen, away] = rig.machines as [Machine, Machine, Machine, Machine];
const redis = "app-redis.service";

/** Whether the stolen member's SSH key opens that machine. */
const opens = async ({ address }: Machine): Promise<boolean> => {
  const ssh = `ssh -i /etc/flotilla/ssh_key -o BatchMode=yes -o StrictHostKeyChecking=no root@${address} true`;
  return (await stolen.exec("sh", "-c", `${ssh} 2>/dev/null && echo in || echo out`)).trim() === "in";
};

/** What a member's API answers to the stolen certificate. */
const asked = ({ address }: Machine): Promise<string> => {
  const files = "--ca-file ca.crt --cert-file member.crt --key-file member.key";
  const command = `flotillactl --endpoint https://${address}:7401 ${files} member list`;
  return stolen.exec("sh", "-c", `cd /etc/flotilla; ${command} 2>&1; true`);
};

test("flotillad is confined", async () => {
  const output = await friend.exec("systemd-analyze", "security", "flotillad.service", "--no-pager");
  const exposure = Number(/Overall exposure level.*: ([0-9.]+)/.exec(output)?.[1]);
  assert.ok(exposure < 4, output);
});

test("a member whose memory is full is ended alone: another one leads, and redis does not notice", async () => {
  await expect("start", unitFile("mnt-data.mount"), unitFile(redis));
  const home = await cluster.home(redis);
  const before = await startOf(home, redis);
  const leader = await cluster.leader();

  leader.limitMemory("flotillad.service", 4 * 2 ** 20);
  const greedy = client(leader).submit({ units: [{ name: "a.service", text: "#".repeat(20 * 2 ** 20) }] });
  await greedy.catch(() => {});

  const restarts = () => leader.exec("systemctl", "show", "flotillad", "--property=NRestarts,Result");
  await waitUntil(30_000, "it was ended", async () => !(await restarts()).includes("NRestarts=0"));

  await waitUntil(30_000, "all members are up", async () =>
    (
      await client(rig.machines.find(({ name }) => name !== leader.name)).call("GET /v1/members")
    ).members.every(({ status }) => status === "up"),
  );

  assert.is(await startOf(home, redis), before);
});

test("a member that was stolen: its keys open nothing, also where a machine was away", async () => {
  assert.equal(await Promise.all([friend, away].map(opens)), [true, true]);
  assert.match(await asked(friend), "MEMBER");

  const session = `ssh -i /etc/flotilla/ssh_key -o BatchMode=yes -o StrictHostKeyChecking=no root@${friend.address} 'touch /run/burglar; sleep infinity'`;

  // On a busy machine, a login reaches the journal late.
  const journald = (await friend.exec("systemctl", "show", "-P", "MainPID", "systemd-journald")).trim();
  await friend.exec("sh", "-c", `kill -STOP ${journald}`);
  await stolen.exec("systemd-run", "--unit=burglar", "sh", "-c", session);
  await friend.exec("sh", "-c", "until [ -e /run/burglar ]; do sleep 0.1; done");
  away.partition();
  await expect("member", "remove", stolen.name);
  await expect("machine", "remove", stolen.address);

  await waitUntil(15_000, "its key is refused", async () => !(await opens(friend)));
  assert.match(await asked(friend), "no cluster certificate and no token");

  await friend.exec("sh", "-c", `kill -CONT ${journald}`);
  await waitUntil(
    15_000,
    "its session is ended",
    async () => !(await stolen.exec("sh", "-c", "systemctl is-active burglar; true")).startsWith("active"),
  );

  away.heal();
  await waitUntil(30_000, "its key is refused there, too", async () => !(await opens(away)));
});

test("bootstrap gives it no key back while cluster.toml still lists it, with its data or without", async () => {
  const again = () => cluster.ctl(["bootstrap", `${rig.directory}/operator/cluster.toml`, "--yes"]);
  for (const change of ["true", "systemctl stop flotillad; rm -r /var/lib/flotilla"]) {
    await stolen.exec("sh", "-c", change);
    const { code, stdout, stderr } = await again();
    assert.is(code, 1);
    assert.match(stdout + stderr, new RegExp(`${stolen.name} +Failed: .* was removed from the cluster`));
    assert.equal(await Promise.all([friend, away].map(opens)), [false, false]);
  }

  await stolen.exec("sh", "-c", "rm -r /etc/flotilla/member.* /etc/flotilla/ssh_key*");
  assert.is((await again()).code, 0);
  assert.equal(await Promise.all([friend, away].map(opens)), [true, true]);
});

test.run();
