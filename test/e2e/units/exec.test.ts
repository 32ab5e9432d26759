import { chmodSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { bootstrapCluster, setLeading } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { commandsOn } from "../fixtures/commands.ts";
import { startOf } from "../fixtures/scene.ts";

// `exec` and `run` for plain services, on Debian 12 and 13, through a jump host, sudo and noisy login shells.

const rig = await openTestRig(import.meta.url, {
  machines: 3,
  packages: ["restic"],
  releases: ["bookworm", "trixie"],
  profile: ["sudo", "noisy", "shells", "jump"],
});

const cluster = await bootstrapCluster(rig);
const { expect, home } = cluster;
const commands = commandsOn(cluster);
const { write, call, output, start, runs } = commands;
const [m1, m2] = rig.machines as [Machine, Machine];

write("app.env", "FROM_FILE='s3cret one'");
write("token", "s3cret two");
chmodSync(write("tool", "#!/bin/sh", "echo tool"), 0o755);

const app = write(
  "app.service",
  "[Service]",
  "DynamicUser=yes",
  "SupplementaryGroups=adm",
  "StateDirectory=app",
  "RuntimeDirectory=%N",
  "WorkingDirectory=%S/app",
  'Environment="NAME=%n 100%%" \\',
  `  TOOL=\${ARTIFACT} TOKEN=%d/token`,
  "EnvironmentFile=%t/flotilla-files/%n/app.env",
  "LoadCredential=token:%t/flotilla-files/%n/token",
  "ExecStartPre=/bin/sh -c 'echo start >>starts'",
  "ExecStart=/bin/sh -c 'echo private >/tmp/mark; exec sleep infinity'",
  "Restart=always",
  "[X-Fleet]",
  "Global=true",
  "[X-Flotilla]",
  "Secret=app.env",
  "Secret=token",
  "Artifact=tool",
);

await expect("start", app);
const probe = 'id -un; id -Gn; pwd; echo "$NAME|$FROM_FILE|$STATE_DIRECTORY"; cat "$TOKEN" starts; "$TOOL"';

const settings =
  "app\napp adm\n/var/lib/private/app\napp.service 100%|s3cret one|/var/lib/app\ns3cret two\nstart\ntool\n";

for (const machine of [m1, m2]) {
  for (const mode of ["exec", "run"]) {
    const to = [mode, "--machine", machine.name, "app"];
    test(`${mode} on ${machine.name} has the service's settings, and leaves the service alone`, async () => {
      const before = await startOf(machine, "app.service");
      assert.is(await output(...to, "sh", "-c", probe), settings);
      assert.is(
        await output(...to, "sh", "-c", "ls /tmp >/dev/stdout; id -u >/run/app/uid"),
        mode === "exec" ? "mark\n" : "",
      );

      const pid = /MainPID=(\d+)/.exec(before)?.[1];
      assert.is(
        await machine.exec("cat", "/run/app/uid"),
        await machine.exec("stat", "-c%u", `/proc/${pid}`),
      );
      assert.is(await startOf(machine, "app.service"), before);
      assert.not.match(
        await machine.exec("sh", "-c", "journalctl --sync; journalctl -o cat --grep s3cret; true"),
        "s3cret",
      );
    });

    test(`${mode} on ${machine.name} passes arguments, bytes, the status and a terminal`, async () => {
      await commands.expectTransparent(...to);
      assert.is((await call([...to, "sh", "-c", "kill $$"])).code, 143);
      await commands.expectTerminal(machine, ...to);
    });
  }
}

test("Ctrl-C ends a command that ignores SIGTERM", () =>
  commands.expectInterruptible(m1, "run", "--machine", "m1", "app"));

test("run keeps the owner that a running service gave its directory", async () => {
  const file = write(
    "owner.service",
    ...["[Service]", "StateDirectory=owner", "ProtectSystem=strict"],
    "ExecStart=/bin/sh -c 'chown nobody /var/lib/owner; exec sleep infinity'",
  );
  await expect("start", file);
  assert.is(
    await output("run", "owner", "sh", "-c", 'cd "$STATE_DIRECTORY" && touch x && stat -c%U .'),
    "nobody\n",
  );
});

test("run works for a unit that is stopped or has failed, and exec does not", async () => {
  await expect("stop", "owner");

  await cluster.ctl([
    "start",
    write("broken.service", "[Service]", "Environment=A=b", "ExecStart=/bin/false"),
  ]);

  assert.is(await output("run", "owner", "printenv", "STATE_DIRECTORY"), "/var/lib/owner\n");
  assert.is(await output("run", "broken", "printenv", "A"), "b\n");

  const { code, stderr } = await call(["exec", "owner", "true"]);
  assert.match(stderr, "owner.service has no running process");
  assert.is(code, 3);
  await expect("destroy", "owner", "broken");
});

const writer = (...lines: string[]) =>
  write(
    "writer.service",
    ...["[Service]", "ExecStart=/bin/sh -c 'while :; do echo %H >>/srv/nas/writes; sleep 0.05; done'"],
    ...["[X-Flotilla]", "Exclusive=yes", ...lines],
  );

test("run is under the lease also for an exclusive unit that is stopped", async () => {
  await expect("load", writer());
  assert.match(
    await output("run", "writer", "cat", "/proc/self/cgroup"),
    "/flotilla.slice/flotilla-command-",
  );
  await expect("start", "writer");
});

test("a command that would leave the cgroup of an exclusive unit is refused", async () => {
  const { code, stderr } = await call(["exec", "writer", "/bin/su", "-c", "true"]);
  assert.match(stderr, "su would escape the fence");
  assert.is(code, 1);

  const cgroup = await output("run", "writer", "runuser", "-u", "nobody", "--", "cat", "/proc/self/cgroup");
  assert.match(cgroup, "/flotilla.slice/flotilla-command-");
});

test("a command beside an exclusive unit that has failed ends when the unit is stopped", async () => {
  const file = write("crashed.service", "[Service]", "ExecStart=/bin/false", "[X-Flotilla]", "Exclusive=yes");
  await cluster.ctl(["start", file]);

  const machine = await home("crashed.service");
  const { ended } = start(["run", "crashed", "sh", "-c", "trap '' TERM; sleep 4004"]);
  await waitUntil(30_000, "the command runs", () => runs(machine, "^sleep 4004"));
  await expect("stop", "crashed");
  assert.is((await ended).code, 137);
  await expect("destroy", "crashed");
});

test("a move of a unit that has failed kills its command, also without the watcher", async () => {
  const file = write(
    "failing.service",
    "[Service]",
    "ExecStart=/bin/sleep 4005",
    "[X-Flotilla]",
    "Exclusive=yes",
  );
  await expect("start", file);

  const machine = await home("failing.service");
  const { ended } = start(["run", "failing", "sh", "-c", "trap '' TERM; sleep 4006"]);
  await waitUntil(30_000, "the command runs", () => runs(machine, "^sleep 4006"));
  await machine.exec("systemctl", "kill", "--signal=KILL", "failing");
  await waitUntil(30_000, "the unit has failed", async () => !(await runs(machine, "sleep 4005")));
  await machine.exec("systemctl", "kill", "--signal=STOP", "flotilla-command-*-watch.service");
  await expect("move", "failing");
  assert.not.ok(await runs(machine, "^sleep 4006"));

  await machine.exec("systemctl", "kill", "--signal=CONT", "flotilla-command-*-watch.service");
  assert.is((await ended).code, 137);
  await expect("destroy", "failing");
});

test("commands outlast a change of the leader, and are dead before their unit moves", async () => {
  const { ended } = await commands.expectFenced("writer.service", async (machine) => {
    await setLeading(cluster, await cluster.leader(), false);
    await waitUntil(
      30_000,
      "the leader has the machines",
      async () => (await cluster.ctl(["status", "writer"])).code === 0,
    );

    assert.ok((await runs(machine, "done exec$")) && (await runs(machine, "done run$")));
    await expect("move", "writer");
  });

  for (const { code, stderr } of await ended) {
    assert.match(stderr, "the command was killed");
    assert.is(code, 137);
  }
});

test("the final snapshot of a move has the last write of a command", async () => {
  const file = write(
    "store.service",
    ...[
      "[Service]",
      "StateDirectory=store",
      "ExecStartPre=touch /var/lib/store/log",
      "ExecStart=/bin/sleep infinity",
    ],
    ...["[X-Flotilla]", "Data=/var/lib/store", "DataBackup=/srv/nas/store", "Secret=restic.env"],
  );

  write("restic.env", "RESTIC_PASSWORD=x");
  await expect("start", file);

  const from = await home("store.service");
  const script = "trap '' TERM; while :; do echo x >>/var/lib/store/log; sleep 0.01; done";
  const { ended } = start(["run", "store", "sh", "-c", script]);
  await waitUntil(30_000, "the command writes", () => runs(from, "^sh -c trap .*store/log"));

  const moved = await cluster.ctl(["move", "store"]);
  assert.is(moved.code, 0, moved.stderr + (await from.exec("journalctl", "-u", "flotilla-backup@store")));
  assert.is((await ended).code, 137);

  const left = await from.exec("cat", "/var/lib/store/log");
  assert.ok(left.length > 0);
  assert.is(await output("exec", "store", "cat", "/var/lib/store/log"), left);
  await expect("destroy", "store");
});

test("a partition fences the commands of an exclusive unit, and a silent connection ends any other", async () => {
  await expect("start", "--replace", writer("FailoverDelay=2s"));
  const machine = await home("writer.service");
  const other = start([
    "exec",
    "--machine",
    machine.name,
    "app",
    "sh",
    "-c",
    "while sleep 1; do echo 4003; done",
  ]);

  const idle = rig.machines.find((each) => each !== machine) as Machine;
  const unaffected = start(["exec", "--machine", idle.name, "app", "cat"]);
  await waitUntil(30_000, "the other command runs", () => runs(machine, "^sh -c while .*4003"));

  const { ended } = await commands.expectFenced("writer.service", () => machine.partition());
  await waitUntil(
    90_000,
    "the other command has ended",
    async () => !(await runs(machine, "^sh -c while .*4003")),
  );

  for (const { code } of [...(await ended), await other.ended]) assert.is(code, 255);
  unaffected.child.stdin.end("still there");
  assert.is((await unaffected.ended).stdout, "still there");

  await commands.heal(machine);
  await commands.expectNothingLeft();
});

test.run();
