import "../../member-features.ts";
import { spawn } from "node:child_process";
import { copyFileSync, existsSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectMachine, type MachineLink } from "../../../src/core/machine/link.ts";
import { checkMachine } from "../../../src/core/machine/probes/check.ts";
import { probeMachine } from "../../../src/core/machine/probes/probe.ts";
import type { Identity, Target } from "../../../src/core/machine/ssh/ssh.ts";
import { connectSsh, pinnedHostKey } from "../../../src/core/machine/ssh/ssh.ts";
import { streamJournal, unitStatus } from "../../../src/core/machine/systemd/journal.ts";
import type { UnitState } from "../../../src/core/machine/systemd/unit-state.ts";
import { isServed } from "../../../src/daemon/serve.ts";
import { doBackup } from "../../../src/features/datasets/scripts/backup.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { silentLog } from "../../../src/util/log.ts";
import { command } from "../../tools/rig/command.ts";
import { pinNeighbor } from "../../tools/rig/internet.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

const rig = await openTestRig(import.meta.url, { machines: 1, releases: ["trixie"] });
const [machine] = rig.machines as [Machine];
const identity: Identity = { kind: "key", privateKey: readFileSync(rig.keyFile, "utf8") };
const directory = "/run/systemd/system";
let seq = 0;

const target = (user = "root"): Target => ({
  address: machine.address,
  port: 22,
  user,
  hostKey: machine.hostKey,
});

const connect = (changes: Partial<Parameters<typeof connectMachine>[0]> = {}) =>
  connectMachine({
    ...{
      target: target(),
      identity,
      cluster: "test",
      epoch: 1,
      nextSeq: () => ++seq,
      clock: systemClock,
      log: silentLog,
      // A busy host can stall the machine for longer than the default lease allows.
      patienceMs: 15_000,
    },
    ...changes,
  });

const errorOf = (work: Promise<unknown>) =>
  work.then(
    () => assert.unreachable("it should have been refused"),
    (error) => error,
  );

const until = (what: string, isTrue: () => boolean | Promise<boolean>) => waitUntil(60_000, what, isTrue);

async function withLink(user: string, work: (link: MachineLink) => Promise<void>): Promise<void> {
  const link = await connect({ target: target(user) });
  try {
    await work(link);
  } finally {
    link.close();
  }
}

const service = (command: string, more = "") =>
  `[Unit]\nDescription=Test\n[Service]\n${more}ExecStart=${command}\n`;

for (const user of ["root", "ops"]) {
  test(`${user}: units are started, stopped and fail, and their events come before the answer`, () =>
    withLink(user, async (link) => {
      await link.writeFiles([
        { path: `${directory}/good.service`, text: service("/bin/sleep 1000") },
        { path: `${directory}/bad.service`, text: service("/bin/false", "Type=oneshot\n") },
        {
          path: `${directory}/bad.service.d/zz.conf`,
          text: "[Unit]\nRequisite=basic.target\nAssertPathExists=!/nowhere\n",
        },
      ]);

      await link.reload();
      const seen: UnitState[] = [];
      link.watch(
        (unit) => ["good.service", "bad.service"].includes(unit),
        (state) => seen.push(state),
      );

      const toldOf = (unit: string) => seen.filter((state) => state.name === unit).map((state) => state.sub);

      assert.is(await link.start("good.service"), "done");
      assert.is(toldOf("good.service").at(-1), "running");
      assert.is(await link.start("bad.service"), "failed");
      assert.is(toldOf("bad.service").at(-1), "failed");
      assert.equal(
        (await link.states(["bad.service", "good.service", "no.service"])).map((state) => [
          state.load,
          state.active,
        ]),
        [
          ["loaded", "failed"],
          ["loaded", "active"],
          ["not-found", "inactive"],
        ],
      );
      assert.equal(await link.show("bad.service"), {
        fragmentPath: `${directory}/bad.service`,
        dropInPaths: [`${directory}/bad.service.d/zz.conf`],
        slice: "system.slice",
        requisite: ["basic.target"],
        asserts: ["AssertPathExists=!/nowhere"],
        needDaemonReload: false,
        isLoaded: true,
      });

      const [dated] = await link.states(["good.service"], true);
      assert.type(dated?.sinceUs, "number");
      assert.is(dated?.sinceUs, seen.findLast(({ name }) => name === "good.service")?.sinceUs);

      await link.resetFailed("bad.service");
      await until("the reset is told", () => toldOf("bad.service").at(-1) === "dead");
      assert.is(await link.restart("good.service"), "done");
      assert.is(await link.stop("good.service"), "done");
      assert.is(toldOf("good.service").at(-1), "dead");
      assert.is((await errorOf(link.start("no.service"))).code, "systemd-no-such-unit");

      await link.removeFiles(
        ["good.service", "bad.service", "bad.service.d/zz.conf"].map((name) => `${directory}/${name}`),
      );

      await link.reload();
      assert.not(existsSync(`${machine.directory}/root${directory}/bad.service.d`));
      assert.is((await link.states(["good.service"]))[0]?.load, "not-found");
    }));

  test(`${user}: 100 files appear whole, with their mode, and nothing is left beside them`, () =>
    withLink(user, async (link) => {
      const paths = Array.from({ length: 100 }, (_, index) => `/run/many/deep/${index} é.conf`);
      await link.writeFiles(paths.map((path) => ({ path, text: "old" })));

      const text = `${"line\n".repeat(20_000)}no newline at the end`;
      await link.writeFiles(
        paths.map((path, index) => ({ path, text: index === 0 ? text : path, mode: 0o750 })),
      );

      const read = await link.readFiles([...paths, "/run/many/none"]);
      assert.equal([...read.keys()].sort(), [...paths].sort());
      assert.is(read.get(paths[0] ?? ""), text);
      assert.is(read.get(paths[99] ?? ""), paths[99]);

      const listed = await machine.exec("find", "/run/many", "-type", "f", "-printf", "%m %u\\n");
      assert.equal(listed, "750 root\n".repeat(100));

      await link.removeFiles([...paths, "/run/many/none"]);
      assert.is(await machine.exec("find", "/run/many", "-type", "f"), "");

      const refused = await errorOf(link.writeFiles([{ path: "/proc/no/file", text: "" }]));
      assert.is(refused.code, "file-failed");
      assert.match(refused.message, "/proc/no/file");
      assert.is((await errorOf(link.writeFiles([{ path: "/run/../x", text: "" }]))).code, "path-invalid");
    }));
}

test("a connection is registered, renews, and a newer one cuts it off", async () => {
  const old = await connect();
  assert.is(old.inventory.bootId, machine.bootId());
  assert.is(await old.renew(old.reading.machineCs + 300), "ok");
  assert.is(await old.renew(old.reading.machineCs + 100_000_000), "far");

  const newer = await connect();
  const pending = errorOf(old.renew(0));
  assert.match((await old.closed).code, /^(machine-disconnected|session-superseded|session-ended)$/);
  assert.is((await pending).code, (await old.closed).code);
  assert.is((await errorOf(connect({ cluster: "other" }))).code, "session-cluster");

  seq -= 5;
  assert.is((await errorOf(connect())).code, "session-epoch");

  seq += 5;
  assert.is(await newer.renew(0), "ok", "those that were refused disturbed nobody");

  newer.close();
  assert.is((await newer.closed).code, "closed");
  assert.is((await errorOf(newer.reload())).code, "closed");
});

test("a wrong host key, user, key or address is refused with its reason", async () => {
  const probe = await probeMachine({
    target: { ...target(), hostKey: undefined },
    identity,
    clock: systemClock,
  });
  assert.is(probe.hostKey, machine.hostKey);

  const machineId = (await machine.exec("cat", "/etc/machine-id")).trim();
  assert.equal([probe.machineId, probe.problem], [machineId, undefined]);

  const printed = await machine.exec("ssh-keygen", "-lf", "/etc/ssh/ssh_host_ed25519_key.pub");
  assert.is(probe.fingerprint, printed.split(" ")[1]);

  const stranger = await probeMachine({
    target: { ...target("stranger"), hostKey: undefined },
    identity,
    clock: systemClock,
  });
  assert.equal([stranger.hostKey, stranger.problem?.code], [machine.hostKey, "machine-auth-failed"]);

  const hostKey = machine.hostKey.replace(/.$/, (last) => (last === "A" ? "B" : "A"));
  const changed = await errorOf(connect({ target: { ...target(), hostKey } }));
  assert.is(changed.code, "host-key-changed");
  assert.match(changed.message, probe.fingerprint);
  assert.is((await errorOf(connect({ target: target("stranger") }))).code, "machine-auth-failed");
  assert.is((await errorOf(connect({ target: { ...target(), port: 1 } }))).code, "machine-unreachable");

  const broken: Identity = { kind: "key", privateKey: "no key" };
  assert.is((await errorOf(connect({ identity: broken }))).code, "identity-invalid");
});

test("an encrypted key and an agent let us in", async () => {
  const encrypted = `${rig.directory}/encrypted`;
  copyFileSync(rig.keyFile, encrypted);
  command("ssh-keygen", "-q", "-p", "-N", "secret", "-f", encrypted);

  const privateKey = readFileSync(encrypted, "utf8");
  (await connect({ identity: { kind: "key", privateKey, passphrase: "secret" } })).close();
  assert.is((await errorOf(connect({ identity: { kind: "key", privateKey } }))).code, "identity-invalid");

  const socket = `${rig.directory}/agent.sock`;
  const agent = spawn("ssh-agent", ["-D", "-a", socket], { stdio: "ignore" });
  try {
    while (!(await isServed(socket))) await sleep(10);
    command("env", `SSH_AUTH_SOCK=${socket}`, "ssh-add", "-q", rig.keyFile);
    (await connect({ identity: { kind: "agent", socket } })).close();
  } finally {
    agent.kill();
  }

  assert.is(
    (await errorOf(connect({ identity: { kind: "agent", socket: "/nowhere" } }))).code,
    "identity-invalid",
  );
});

/** While sshd has this setting, and nothing of `without`. */
async function withSshd(setting: string, work: () => Promise<void>, without = "nothing"): Promise<void> {
  const change = `cd /etc/ssh; cp sshd_config before; (echo "$1"; grep -v "^$2" before) >sshd_config; systemctl reset-failed ssh; systemctl restart ssh`;
  await machine.exec("sh", "-ec", change, "change", setting, without);

  try {
    await work();
  } finally {
    await machine.exec(
      "sh",
      "-ec",
      "cd /etc/ssh; mv before sshd_config; systemctl reset-failed ssh; systemctl restart ssh",
    );
  }
}

test("without forwarding of unix sockets the bridge takes its place", () =>
  withSshd("AllowStreamLocalForwarding no", () =>
    withLink("root", async (link) => assert.is((await link.states(["basic.target"]))[0]?.active, "active")),
  ));

test("without SFTP files are written by commands, by root too", () =>
  withSshd(
    "",
    () =>
      withLink("root", async (link) => {
        const path = `${directory}/plain.service`;
        await link.writeFiles([{ path, text: "[Service]\n" }]);
        assert.equal(await link.readFiles([path]), new Map([[path, "[Service]\n"]]));

        await link.removeFiles([path]);
        assert.equal(await link.readFiles([path]), new Map());
      }),
    "Subsystem",
  ));

test("where sshd allows few sessions, what is asked at once waits its turn", () =>
  withSshd("MaxSessions 4", () =>
    withLink("root", async (link) => {
      const check = { kind: "exec", command: "sleep 0.1" } as const;
      const checks = Array.from({ length: 12 }, () => link.checkHealth(check, 5_000));
      const users = link.mountUsers("/");
      assert.equal(new Set((await Promise.all(checks)).map(({ kind }) => kind)), new Set(["good"]));
      assert.ok((await users).length > 0);
    }),
  ));

test("the check knows the machine, with and without sudo", async () => {
  for (const user of ["root", "ops"]) {
    const connection = await connectSsh(
      { target: target(user), identity, clock: systemClock },
      pinnedHostKey(target(user)),
    );

    const facts = await checkMachine(connection);
    connection.client.end();
    assert.equal([facts.bootId, facts.init, facts.isRoot], [machine.bootId(), "systemd", true]);
    assert.ok(
      facts.systemdVersion && facts.bash && facts.flock && facts.bridge && facts.cgroupKill && facts.node,
    );
    assert.ok((facts.freeKib["/run"] ?? 0) > 0);
  }
});

test("a journal flows at its reader's pace and leaves nothing behind when it is cancelled", async () => {
  await withLink("root", async (link) => {
    const noisy = service("/usr/bin/seq 300000", "Type=oneshot\nLogRateLimitIntervalSec=0\n");
    await link.writeFiles([{ path: `${directory}/noisy.service`, text: noisy }]);
    await link.reload();
    assert.is(await link.start("noisy.service"), "done");

    const cancel = new AbortController();
    const options = { target: target(), identity, clock: systemClock, signal: cancel.signal };
    const journal = { units: ["noisy.service"], lines: 1_000_000, output: "short", follow: true };
    let bytes = 0;

    for await (const chunk of streamJournal(options, journal)) {
      bytes += chunk.length;
      await sleep(2); // slower than it comes
      assert.is(await link.renew(0), "ok");
      if (bytes > 500_000) cancel.abort();
    }

    assert.ok(bytes > 500_000);

    await until(
      "journalctl ends",
      async () => (await machine.exec("sh", "-c", "pgrep journalctl || true")) === "",
    );

    const status = await unitStatus({ target: target("ops"), identity, clock: systemClock }, "noisy.service");
    assert.is(status.exitCode, 3);
    assert.match(status.stdout, "noisy.service - Test");
  });
});

test("a backup outlasts a machine that answers late", async () => {
  const unit = "slow-backup.service";
  await withLink("root", async (link) => {
    await link.writeFiles([
      { path: `${directory}/${unit}`, text: service("/bin/sleep 3", "Type=oneshot\n") },
    ]);
    await link.reload();
  });

  const backup = doBackup({ target: target(), identity, clock: systemClock }, unit, { do: "run" }, 60);
  const outcome = backup.then(() => "done", String);
  const stateOf = () => machine.exec("systemctl", "show", "-P", "ActiveState", unit);
  await until("the backup runs", async () => (await stateOf()).includes("activating"));
  machine.partition();
  await sleep(3_000).finally(() => machine.heal());
  assert.is(await outcome, "done");
  await machine.exec("rm", `${directory}/${unit}`);
});

test("when sshd is killed the connection ends at once, and the next one finds what was there", async () => {
  const link = await connect();
  await link.writeFiles([{ path: `${directory}/left.service.d/zz-flotilla.conf`, text: "" }]);
  await link.gate("left.service", 7);
  await machine.exec("pkill", "-KILL", "sshd");
  assert.is.not((await link.closed).code, "machine-silent");

  await machine.waitUp();
  await withLink("root", async (again) => {
    assert.equal(again.inventory.units, ["left.service"]);
    assert.equal(again.inventory.gates, new Map([["left.service", 7]]));
    await again.ungate("left.service");
  });
});

const holdsLock = async (who: string) =>
  new RegExp(`^${who} `, "m").test(await machine.exec("systemd-inhibit", "--list", "--no-legend"));

/** Requests a reboot, and waits for it after `work`. logind does not give up, so only the end of all locks lets it proceed. */
async function duringShutdown(work: (link: MachineLink) => Promise<void>): Promise<void> {
  await machine.exec(
    "sh",
    "-ec",
    "printf '[Login]\\nInhibitDelayMaxSec=1d\\n' >>/etc/systemd/logind.conf; systemctl restart systemd-logind",
  );

  const before = machine.bootId();
  const link = await connect();
  assert.is(await link.isLeaving(), false);

  // The second lock keeps the machine up however slowly `work` runs.
  const lock = "systemd-inhibit --what=shutdown --mode=delay --who=Test sleep infinity";
  await machine.exec("systemd-run", "--unit=test-lock", ...lock.split(" "));
  for (const who of ["Flotilla", "Test"]) await until(`${who} holds a lock`, () => holdsLock(who));

  const announced = new Promise((resolve) => link.onShutdown(resolve));
  await machine.exec("systemctl", "--no-block", "reboot");
  assert.is(await announced, true);

  await work(link);

  // The shutdown can end this command too.
  await machine.exec("systemctl", "--no-block", "stop", "test-lock").catch(() => {});
  await link.closed;
  await until("it boots again", () => ![before, undefined].includes(machine.bootId()));
  await machine.waitUp();
}

test("a shutdown is announced, waits for the next leader, and is known to that one", () =>
  duringShutdown(async (link) => {
    const beganMs = performance.now();
    const next = await connect();
    assert.ok(await next.isLeaving());

    await link.closed;
    await until("the lock ends", async () => !(await holdsLock("Flotilla")));
    assert.ok(performance.now() - beganMs >= 2_000, "the lock ended with its connection");
    next.close();
  }));

test("a shutdown waits until it is allowed", () =>
  duringShutdown(async (link) => {
    assert.ok(await holdsLock("Flotilla"));
    link.allowShutdown();
    await until("the lock ends", async () => !(await holdsLock("Flotilla")));
  }));

test("silence is noticed, and connecting into it can be given up or times out", async () => {
  await pinNeighbor(machine);
  const link = await connect({ patienceMs: 5_000 });
  machine.partition();

  try {
    const renewal = errorOf(link.renew(0));
    assert.is((await link.closed).code, "machine-silent");
    assert.is((await renewal).code, "machine-silent");
    assert.is((await errorOf(connect({ signal: AbortSignal.timeout(200) }))).code, "aborted");

    const late = { target: target(), identity, clock: systemClock, limitMs: 300 };
    assert.is((await errorOf(probeMachine(late))).code, "machine-silent");
  } finally {
    machine.heal();
  }

  await machine.waitUp();
  await withLink("root", async (again) => assert.is(await again.renew(0), "ok"));
});

test.run();
