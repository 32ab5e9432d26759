import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { leading } from "../../../core/leader/leading.ts";

const [unit, by, restore] = ["app.service", "app-backup.service", "app-restore.service"];
const minute = 60_000;
const follows = `Exclusive=yes\n[X-Fleet]\nMachineOf=${unit}\n`;

/** A service whose data are copied to another machine, seldom enough that nobody sees its backup unit meanwhile. */
async function copied(maxAge = "1h", limit: string | null = null, environment = "") {
  const cluster = await leading("m1", "m2", "m3");
  const { requests, pass, replica, machines, home, clock } = cluster;
  await cluster.leader.propose({ kind: "set-max-data-loss", limit });

  await cluster.start({
    [restore]: `[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/restore\n[X-Flotilla]\nRestore=${unit}\n${follows}`,
    [unit]: `[Unit]\nRequires=${restore}\nAfter=${restore}\n[Service]\nExecStart=/bin/app\n[X-Flotilla]\nExclusive=yes\n`,
  });

  const text = `[Service]\nType=oneshot\nEnvironment=BACKUP_COPY=\n${environment}ExecStart=/bin/save\n[X-Flotilla]\nBackup=${unit}\nBackupMaxAge=${maxAge}\n${follows}`;
  await requests.submit([{ name: by, text }], { desired: "loaded", replace: false }, "by");
  await pass(2_000);

  const save = async (isGood = true) => {
    const machine = machines[home(by) ?? ""];
    machine?.become(by, "activating");
    machine?.become(by, isGood ? "inactive" : "failed", { startedAtMs: clock.wall(), isGood });
    await pass(1_000);
  };

  const host = () => replica.state.newestData.get(unit)?.copy?.machine ?? "";
  return { ...cluster, save, host };
}

test("a machine is chosen before the first backup", async () => {
  const { leader, host, home } = await copied();
  assert.ok(host() !== "" && host() !== home(unit));
  leader.end();
});

test("the copy on a machine that is away counts for a quarter of an hour", async () => {
  const { leader, host, save, pass, cutOff, replica } = await copied();
  await save();

  const { copy } = replica.state.newestData.get(unit) ?? {};
  const giveBack = cutOff(host());
  await pass(14 * minute);
  assert.is(replica.state.machines.get(host())?.status, "lost");
  assert.is(replica.state.events.filter(({ kind }) => kind === "copy-away").length, 1);

  giveBack();
  await pass(minute);
  assert.equal(replica.state.newestData.get(unit)?.copy, copy);

  cutOff(host());
  await pass(14 * minute);
  assert.equal(replica.state.newestData.get(unit)?.copy, copy);

  await pass(2 * minute);
  assert.is.not(host(), copy?.machine);
  leader.end();
});

/** The same with a dataset whose size can be measured, and with a replica. Its standby is then cut off. */
async function missed(bytes: number | Error, environment = "", rate: number | null = null) {
  const cluster = await copied("1h", "30min", `Environment=BACKUP_DIRECTORY=/srv/app\n${environment}`);
  await cluster.leader.propose({ kind: "set-transfer-rate", bytesPerSecond: rate });
  cluster.machines[cluster.home(unit)].link.measureData = async (what) => {
    if (what === "size" && bytes instanceof Error) throw bytes;
    return what === "size" ? String(bytes) : "";
  };

  await cluster.save();
  const [former, savedAt] = [cluster.host(), cluster.replica.state.backups.get(unit).at];
  return { ...cluster, former, savedAt, giveBack: cluster.cutOff(former) };
}

test("a standby is awaited for as long as a full copy would take", async () => {
  for (const [bytes, rate, waitMs] of [
    [100e6, null, 10_000],
    [5e9, null, 500_000],
    [100e6, 1e6, 100_000],
  ] as const) {
    const { leader, host, former, pass } = await missed(bytes, "", rate);
    await pass(waitMs - 2_000);
    assert.is(host(), former);

    await pass(4_000);
    assert.is.not(host(), former);
    leader.end();
  }
});

test("a dataset that is huge, cannot be measured or has its history on the standby waits a quarter of an hour", async () => {
  for (const [bytes, environment] of [
    [1e12, ""],
    [new Error("du failed"), ""],
    [1_000, "Environment=RESTIC_REPOSITORY=/srv/replica\n"],
  ] as const) {
    const { leader, host, former, pass } = await missed(bytes, environment);
    await pass(14 * minute);
    assert.is(host(), former);

    await pass(2 * minute);
    assert.is.not(host(), former);
    leader.end();
  }
});

test("a failover uses the replica of a standby that has returned, until its successor has one", async () => {
  const { leader, host, former, pass, giveBack, cutOff, home, machines } = await missed(1_000);
  await pass(20_000);
  assert.is.not(host(), former);

  giveBack();
  await pass(minute);
  cutOff(home(unit));
  await pass(2 * minute);
  assert.is(home(unit), former);
  assert.is(machines[former].active.get(unit), "active");
  leader.end();
});

test("that replica also outlasts a successor that is drained before it has one", async () => {
  const { leader, host, former, savedAt, pass, giveBack, requests, replica } = await missed(1_000);
  await pass(20_000);
  const { number } = replica.state.newestData.get(unit).fallback.copy;
  giveBack();
  await pass(minute);

  await requests.setDrained(host(), true, "drain");
  await pass(1_000);
  assert.equal(
    [host(), replica.state.newestData.get(unit).copy.number, replica.state.backups.get(unit).at],
    [former, number, savedAt],
  );
  leader.end();
});

test("a first copy keeps its standby through a blackout, and starts anew once that is replaced", async () => {
  const { leader, host, pass, cutOff, machines, home } = await copied();
  const [before, sender] = [host(), machines[home(by)]];
  const restarts = () => sender.done.filter((step) => step === `restart ${by}`).length;
  sender.become(by, "activating");
  cutOff(before);
  await pass(45_000);
  assert.equal([host(), restarts()], [before, 0]);

  await pass(minute);
  assert.is.not(host(), before);
  assert.is(restarts(), 1);
  leader.end();
});

test("it does not count for longer than a backup may be old, or than the loss limit allows", async () => {
  for (const [maxAge, limit] of [
    ["3min", null],
    ["1h", "3min"],
  ] as const) {
    const { leader, host, save, pass, cutOff } = await copied(maxAge, limit);
    await save();

    const before = host();
    cutOff(before);
    await pass(2 * minute);
    assert.is(host(), before);

    await pass(minute);
    assert.is.not(host(), before);
    leader.end();
  }
});

test("another machine gets copies at once where none is complete, and where the machine is not to come back", async () => {
  const gone: Readonly<Record<string, (cluster: Awaited<ReturnType<typeof copied>>) => Promise<unknown>>> = {
    nothing: async () => {},
    drained: ({ requests, host }) => requests.setDrained(host(), true, "drain"),
    removed: ({ requests, host }) => requests.removeMachine(host(), "remove"),
    dead: ({ leader, host }) =>
      leader.propose({
        ...{ kind: "confirm-dead", machine: host(), held: [], operator: "somebody", earlyMs: 0 },
      }),
  };

  for (const [how, leave] of Object.entries(gone)) {
    const cluster = await copied();
    const { leader, host, save, pass, cutOff } = cluster;
    const before = host();
    if (how !== "nothing") await save();
    cutOff(before);
    await pass(10_000);
    await leave(cluster);
    await pass(1_000);
    assert.is.not(host(), before, how);
    leader.end();
  }
});

test("a run that began before its machine knew the new standby does not count", async () => {
  const { leader, host, save, pass, requests, machines, home, replica, clock } = await copied();
  await save();

  const { link, become } = machines[home(by)];
  const { writeFiles } = link;
  link.writeFiles = (files) => new Promise((resolve) => clock.after(3_000, () => resolve(writeFiles(files))));

  const former = host();
  await requests.setDrained(former, true, "drain");
  await pass(1_000);
  assert.is.not(host(), former);

  link.writeFiles = writeFiles;
  const startedAtMs = clock.wall();
  become(by, "activating");
  await pass(6_000);
  become(by, "inactive", { startedAtMs, isGood: true });
  await pass(1_000);
  assert.is(replica.state.backups.get(unit).at, null);

  await save();
  assert.ok(replica.state.backups.get(unit).at > startedAtMs);
  leader.end();
});

async function failFor({ save, pass }, seconds) {
  for (let passed = 0; passed < seconds; passed += 10) {
    await pass(9_000);
    await save(false);
  }
}

test("runs that failed while the standby was away do not count against it", async () => {
  const cluster = await copied();
  const { leader, host, save, cutOff } = cluster;
  await save();

  const former = host();
  const giveBack = cutOff(former);
  await failFor(cluster, 50);
  giveBack();
  await failFor(cluster, 20);
  assert.is(host(), former);

  await failFor(cluster, 30);
  assert.is.not(host(), former);
  leader.end();
});

test("the former replica is shown until the new standby has one", async () => {
  const cluster = await copied();
  const { leader, host, save } = cluster;

  const shown = () => {
    const { backup, unprotected } = viewUnit(leader, unit);
    return [backup.copiedTo.id, backup.at, unprotected];
  };

  await save();
  const before = shown();
  await failFor(cluster, 50);
  assert.is.not(host(), before[0]);
  assert.equal(shown(), before);

  await save();
  assert.is(shown()[0], host());
  leader.end();
});

test("the cost of snapshots is read after a snapshot, and not after a change of standby", async () => {
  const { leader, save, pass, machines, home, host, replica } = await copied();
  let readings = 0;
  machines[home(unit)].link.measureData = async (what) => {
    if (what === "runs") readings++;
    return "";
  };

  await save();
  const { number } = replica.state.newestData.get(unit).copy;
  const machine = Object.keys(machines).find((id) => id !== home(unit) && id !== host());
  machines[home(unit)].link.start = async () => "failed";
  await leader.propose({ kind: "replace-standby", unit, number, machine, isForSpace: true });
  await pass(31_000);
  assert.equal([host(), readings], [machine, 1]);
  leader.end();
});

test.run();
