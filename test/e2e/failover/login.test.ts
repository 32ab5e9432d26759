import { execFile } from "node:child_process";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openScene, startOf } from "../fixtures/scene.ts";

// Exclusive units whose processes pam_systemd moves to a login session. The writer takes a lock on the shared storage,
// which a second one would find taken. It ignores SIGTERM, so that it outlives the stop that begins a fence.

const scene = await openScene(import.meta.url, "", [], { releases: ["bookworm", "trixie"] });
const { rig, expect, write } = scene;
const [m1, m2, m3] = rig.machines as [Machine, Machine, Machine];
const log = `${rig.storage.directory}/login.log`;

const writer = `#!/bin/bash
trap '' TERM HUP
exec 9>>/srv/nas/login.lock
flock -n 9 || { echo "two writers" >>/srv/nas/login.log; exit 1; }
while :; do echo "$HOSTNAME" >>/srv/nas/login.log; read -r -t 0.05 <> <(:); done
`;

const unit = "legacy.service";

/** su ends at once, and a stop leaves the writer behind. */
const daemonizing = ["RemainAfterExit=yes", "ExecStart=/bin/su - root -c 'setsid -f writer'"];

const lines = () => (existsSync(log) ? readFileSync(log, "utf8").trimEnd().split("\n") : []);

const count = async (machine: Machine, pattern: string) =>
  Number(await machine.exec("sh", "-c", 'pgrep -cxf "$0" || true', pattern));

const writersOn = (machine: Machine) => count(machine, "/bin/bash /usr/local/bin/writer");

const untilWritesOn = (machine: Machine) =>
  waitUntil(20_000, `${machine.name} writes`, () => lines().at(-1) === machine.name);

/** Starts an exclusive unit on `machine`; gives the warnings. */
async function startOn(machine: Machine, name: string, ...service: string[]): Promise<string> {
  const file = write(name, "[Service]", ...service, "[X-Flotilla]", "Exclusive=yes");
  const { code, stderr } = await scene.ctl(["load", file]);
  assert.is(code, 0, stderr);

  if ((await scene.home(name)) !== machine) await expect("move", name, machine.address);
  await expect("start", name);
  assert.is(await scene.home(name), machine);
  return stderr;
}

/** Sessions that are not the unit's: an administrator's su over SSH, a service's own, and one from a service's script. */
async function openOtherSessions(machine: Machine): Promise<() => Promise<void>> {
  await machine.exec("sh", "-c", "pkill -xf 'sleep 100[123]' || true");
  await promisify(execFile)("ssh", [
    ...["-F", "none", "-i", rig.keyFile, "-oBatchMode=yes", `-oUserKnownHostsFile=${rig.knownHostsFile}`],
    ...[`root@${machine.address}`, "setsid -f su - ops -c 'sleep 1001' >/dev/null 2>&1 </dev/null"],
  ]);

  await machine.exec("systemd-run", "su", "-", "ops", "-c", "sleep 1002");
  await machine.exec("systemd-run", "sh", "-c", "env -i /bin/su - ops -c 'sleep 1003'; true");

  const running = () => count(machine, "sleep 100[123]");
  await waitUntil(15_000, "the other sessions are open", async () => (await running()) === 3);
  return async () => assert.is(await running(), 3, "the other sessions are untouched");
}

async function expectFailover(machine: Machine): Promise<void> {
  machine.partition();
  try {
    await waitUntil(30_000, "it starts elsewhere", () => lines().some((line) => line !== machine.name));
    assert.not(lines().includes("two writers"), "two writers");
    assert.is(await writersOn(machine), 0);
  } finally {
    machine.heal();
    await scene.untilWhole();
  }
}

test.before(async () => {
  const put = 'printf %s "$0" >/usr/local/bin/writer && chmod 755 /usr/local/bin/writer && sync -f /';
  await Promise.all(rig.machines.map((machine) => machine.exec("sh", "-c", put, writer)));
});

test.after.each(async () => {
  await scene.ctl(["destroy", "--no-block", unit]);
  await waitUntil(30_000, "it is destroyed", async () => {
    await scene.onAll("pkill -KILL -x writer || true");
    return (await scene.onAll(`find /run/systemd/system -name ${unit}`)) === "";
  });

  rmSync(log, { force: true });
});

test("these commands leave the cgroup on Debian 12 and 13, and the remedies do not", async () => {
  const show = "cat /proc/self/cgroup";
  const forms = {
    [`su ops -c '${show}'`]: true,
    [`su - ops -c '${show}'`]: true,
    [`runuser -l ops -c '${show}'`]: true,
    [`sudo -i -u ops ${show}`]: true,
    [`-p User=ops -p PAMName=login ${show}`]: true,
    [`runuser ops -c '${show}'`]: false,
    [`runuser -u ops -- ${show}`]: false,
    [`sudo -u ops ${show}`]: false,
    [`-p User=ops ${show}`]: false,
  };

  for (const machine of [m1, m2]) {
    for (const [form, leaves] of Object.entries(forms)) {
      const cgroup = await machine.exec("sh", "-c", `systemd-run -q --wait --pipe ${form} </dev/null`);
      assert.is(/^0::.*\/session-\w+\.scope$/m.test(cgroup), leaves, `${machine.name}: ${form}: ${cgroup}`);
    }
  }
});

test("it is accepted with a warning, and moves after a clean stop whatever other sessions are open", async () => {
  const warnings = await startOn(m1, unit, "ExecStart=/bin/su - ops -c 'exec sleep 2000'");
  await startOn(m1, "second.service", "ExecStart=/bin/su - ops -c 'exec sleep 2001'");

  const second = await startOf(m1, "second.service");
  const expectUntouched = await openOtherSessions(m1);
  await expect("move", "--timeout=30", unit, m2.address);
  assert.is(await count(m1, "sleep 2000"), 0);
  assert.is(await startOf(m1, "second.service"), second);
  await expectUntouched();
  await expect("destroy", "second.service");
  assert.match(warnings, /legacy.service:2: su .* login session.*User=.*runuser -u/);
});

test("a stop that leaves a process in the session is refused until that has ended", async () => {
  await startOn(m2, unit, ...daemonizing);
  await untilWritesOn(m2);

  const { stderr } = await scene.refused("move", "--timeout=8", unit, m3.address);
  assert.match(stderr, "login session");
  assert.is(await writersOn(m2), 1);

  await m2.exec("pkill", "-KILL", "-x", "writer");
  await waitUntil(
    30_000,
    "it writes again",
    async () => (await scene.onAll("pgrep -x writer || true")) !== "",
  );
});

for (const [name, machine, service] of [
  ["su", m1, daemonizing],
  ["PAMName=", m2, ["User=root", "PAMName=login", "ExecStart=/bin/sh -c 'writer & wait'"]],
] as const) {
  test(`${name}: the fence kills the unit's session and no other, without a reboot`, async () => {
    await startOn(machine, unit, ...service);
    await untilWritesOn(machine);

    const expectUntouched = await openOtherSessions(machine);
    const boot = machine.bootId();
    await expectFailover(machine);

    const isForgotten = async () => (await machine.exec("ls", "/run/flotilla/outside")) === "";
    await waitUntil(15_000, "its stop is accepted", isForgotten);
    assert.is(machine.bootId(), boot);
    await expectUntouched();
  });
}

for (const machine of [m1, m2]) {
  test(`${machine.name}: the same commands in a script stay in the unit, and are fenced with it`, async () => {
    const forms = ["su ops -c", "su - ops -c", "runuser -l ops -c", "sudo -i -u ops sh -c"];
    const script = [
      ...forms.map((form) => `echo "${form}: $(${form} 'grep ^0:: /proc/self/cgroup')" >>/run/cgroups`),
      "su - root -c 'setsid -f writer'",
    ];

    const put = 'rm -f /run/cgroups; printf "%s\\n" "$@" >/usr/local/bin/legacy';
    await Promise.all(rig.machines.map((each) => each.exec("sh", "-c", put, "sh", ...script)));
    await startOn(machine, unit, "RemainAfterExit=yes", "ExecStart=/bin/sh /usr/local/bin/legacy");
    await untilWritesOn(machine);

    assert.equal(
      (await machine.exec("cat", "/run/cgroups")).trim().split("\n"),
      forms.map((form) => `${form}: 0::/flotilla.slice/${unit}`),
    );
    await expectFailover(machine);
  });
}

test("a unit that an earlier release started is covered without a restart", async () => {
  await startOn(m3, unit, ...daemonizing);
  await untilWritesOn(m3);

  const start = await startOf(m3, unit);
  await m3.exec("rm", "-f", `/run/flotilla/outside/${unit}`);
  await (await scene.leader()).exec("systemctl", "restart", "flotillad.service");
  await scene.untilWhole();
  await waitUntil(15_000, "it is noted", async () => (await m3.exec("ls", "/run/flotilla/outside")) !== "");
  assert.is(await startOf(m3, unit), start);
  assert.match((await scene.refused("move", "--timeout=8", unit)).stderr, "login session");
});

test.run();
