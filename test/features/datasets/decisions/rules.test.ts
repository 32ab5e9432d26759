import { test } from "uvu";
import * as assert from "uvu/assert";
import { loadState, saveState } from "../../../../src/core/cluster/state.ts";
import { floorFormat, formats } from "../../../../src/core/format.ts";
import { roleOf, userOf } from "../../../../src/features/datasets/decisions/layout.ts";
import { acceptDataLoss, forgetDataset } from "../../../../src/features/datasets/requests.ts";
import { rebootMachines } from "../../../../src/features/maintenance/requests.ts";
import { leading } from "../../../core/leader/leading.ts";
import { database, restorer, saver, unit, unitsOf } from "./database.ts";

/** Backup units of the first release, and those with dump hooks, cannot save a stopped service. */
const withoutFinalBackup = { environment: "OTHER=x" };

test("a destroyed service finds its data again, also under another name", async () => {
  for (const name of ["db", "renamed"]) {
    const { move, destroy, submit, home, state } = await database();
    await move("m3");
    await destroy();
    assert.is(loadState(saveState(state)).newestData.get(unit)?.paths?.directory, "/var/lib/db");

    await submit(name);
    assert.is(home(`${name}.service`), "m3");
    assert.equal([...state.newestData.keys()], [`${name}.service`]);
  }
});

test("a resubmitted service waits for the machine with its data until the dataset is forgotten", async () => {
  const { destroy, submit, home, cutOff, pass, requests, outcome, key } = await database();
  assert.is(await outcome(forgetDataset(requests, unit, key())), "dataset-in-use");

  await destroy();
  cutOff("m1");
  await pass(10_000);
  await submit();
  assert.is(home(unit), undefined);
  assert.is(await outcome(forgetDataset(requests, unit, key())), "ok");
  assert.is(home(unit), "m2");
});

test("a stored record without paths gains them, and then protects its data", async () => {
  const { state, leader, requests, outcome, key, home, move } = await database();
  state.format = floorFormat;
  await move("m2");
  await outcome(requests.desire([unit, saver, restorer], "inactive", key()));

  const { stay, machine, address, isMarked, staleStay } = state.newestData.get(unit)!;
  state.newestData.set(unit, { stay, machine, address, isMarked, staleStay });

  await outcome(leader.propose({ kind: "raise-format", to: formats.max }));
  assert.is(state.newestData.get(unit)?.paths?.directory, "/var/lib/db");

  await outcome(requests.setDrained("m2", true, key()));
  await outcome(requests.desire([unit], "launched", key()));
  assert.is(home(unit), undefined);

  await outcome(requests.setDrained("m2", false, key()));
  assert.is(home(unit), "m2");
});

const pinned = [{ name: unit, text: unitsOf({ options: "[X-Fleet]\nMachineID=m2" }).service }];

const operations = {
  move: ({ requests, key }, accepts) => requests.move(unit, "m2", key(), accepts),
  drain: ({ requests, key }, accepts) => requests.setDrained("m1", true, key(), accepts),
  reboot: ({ requests, key }, accepts) => rebootMachines(requests, ["m1"], false, key(), accepts),
  replace: ({ requests, key }, acceptsDataLoss) =>
    requests.submit(pinned, { desired: "launched", replace: true, acceptsDataLoss }, key()),
};

for (const [name, operate] of Object.entries(operations)) {
  test(`a ${name} that loses writes changes nothing, unless the loss is accepted`, async () => {
    const cluster = await database(withoutFinalBackup);
    const { outcome, state, home, told, save, deletedOn } = cluster;
    const withoutClock = () => saveState({ ...state, leaderClock: null });
    const before = withoutClock();
    assert.is(await outcome(operate(cluster, false)), "data-loss");
    assert.is(withoutClock(), before);
    assert.is(await outcome(operate(cluster, true)), "ok");
    assert.is(home(unit), "m2");
    assert.match(
      told("data-restored")[0] ?? "",
      /may lack the last [\d.]+ s of writes; .* in \/var\/lib\/db on machine m1/,
    );

    await save();
    assert.equal(deletedOn("m1"), []);
  });
}

test("changing the metadata of its machine does not evict a service from its data", async () => {
  const { requests, outcome, key, start, home } = await database();

  const label = (value: string | null) =>
    outcome(requests.setMetadata([{ machine: "m1", key: "db", value }], key()));

  assert.is(await label("yes"), "ok");
  await start({ [unit]: unitsOf({ options: "[X-Fleet]\nMachineMetadata=db=yes" }).service });
  assert.is(await label(null), "data-loss");
  assert.is(home(unit), "m1");
});

test("a reboot with --interrupt keeps the service down until its machine is back", async () => {
  const { requests, outcome, key, leader, home } = await database(withoutFinalBackup);
  assert.is(await outcome(rebootMachines(requests, ["m1"], true, key())), "ok");

  await outcome(leader.propose({ kind: "drain", machine: "m1", bootId: "boot-of-m1" }));
  assert.is(home(unit), undefined);
});

test("local state without a restore unit blocks a move unless it is disposable", async () => {
  for (const [options, expected] of [
    ["", "data-loss"],
    ["Exclusive=yes", "data-loss"],
    ["MaxDataLoss=0", "data-loss"],
    ["Exclusive=yes\nMaxDataLoss=infinity", "ok"],
  ]) {
    const { start, requests, pass } = await leading("m1", "m2");
    await start({ [unit]: `[Service]\nExecStart=/bin/x\nStateDirectory=x\n[X-Flotilla]\n${options}\n` });

    const moved = requests.move(unit, "m2", "key").then(
      () => "ok",
      ({ code }) => code,
    );

    await pass(3_000);
    assert.is(await moved, expected, options);
  }
});

test("an earlier failure does not cost a planned move its final backup", async () => {
  const { state, move, told } = await database();
  state.failures.set(unit, [{ machine: "m1", generation: 0, at: 0 }]);
  await move("m2");
  assert.match(told("data-restored")[0] ?? "", "with no data loss");
});

test("a service whose backups fail moves only with consent, which covers no later failover", async () => {
  const { backups, save, move, home, pass, cutOff } = await database();
  backups.succeed = () => false;
  await save();
  assert.is(await move("m2"), "move-refused");
  assert.is(await move("m2", true), "ok");
  assert.is(home(unit), "m2");

  await pass(70_000);
  cutOff("m2");
  await pass(10_000);
  assert.is(home(unit), undefined);
});

test("a failover happens only within a limit that the user has written", async () => {
  for (const [setup, ageMs, expected] of [
    [{ limit: null }, 0, undefined],
    [{ limit: "0" }, 0, undefined],
    [{ limit: "1min" }, 40_000, "m2"],
    [{ limit: "1min" }, 70_000, undefined],
    [{ limit: "infinity" }, 70_000, "m2"],
    [{ limit: "infinity", options: "MaxDataLoss=0" }, 0, undefined],
    [{ limit: "1h", backupOptions: "MaxDataLoss=10s" }, 40_000, undefined],
    [{ limit: null, backupOptions: "MaxDataLoss=1min" }, 40_000, "m2"],
    [{ limit: null, options: "MaxDataLoss=infinity" }, 70_000, "m2"],
  ] as const) {
    const { pass, cutOff, home } = await database(setup);
    await pass(ageMs);
    cutOff("m1");
    await pass(10_000);
    assert.is(home(unit), expected, `${JSON.stringify(setup)} after ${ageMs} ms`);
  }
});

test("without a limit, the alert has the loss and the command, and any consent ends the wait", async () => {
  for (const consent of ["accept-loss", "max_data_loss"]) {
    const { pass, cutOff, home, told, requests, leader, key } = await database({ limit: null });
    cutOff("m1");
    await pass(20_000);
    assert.match(
      told("data-waiting")[0] ?? "",
      /would lose .*\d+ s.*neither MaxDataLoss= nor max_data_loss.* flotillactl data accept-loss db.service$/,
    );

    if (consent === "accept-loss") await acceptDataLoss(requests, unit, key());
    else await leader.propose({ kind: "set-max-data-loss", limit: "5min" });

    await pass(5_000);
    assert.is(home(unit), "m2", consent);
  }
});

test("a planned move needs no limit", async () => {
  const { move, home } = await database({ limit: null });
  assert.equal([await move("m3"), home(unit)], ["ok", "m3"]);
});

test("until an upgrade has stored the limit, a service waits, and says why", async () => {
  const { pass, cutOff, home, told, state, consensus } = await database({ limit: null });
  const members = consensus.members().map((one) => ({ ...one, announced: { formats: { min: 1, max: 18 } } }));
  consensus.members = () => members;
  state.format = 18;

  cutOff("m1");
  await pass(20_000);
  assert.is(home(unit), undefined);
  assert.match(told("data-waiting")[0] ?? "", /only when every member has been upgraded.*accept-loss/);
});

test("a service without a completed backup is advised to take one before it accepts the loss", async () => {
  const { pass, cutOff, told } = await database({ isSaved: false });
  cutOff("m1");
  await pass(20_000);

  assert.match(
    told("data-waiting")[0] ?? "",
    /no backup has completed yet.*backup run db.service.*gone for good.*accept-loss/,
  );
});

test("a waiting service alerts once, and starts when its machine returns or the loss is accepted", async () => {
  for (const expected of ["m1", "m2"]) {
    const { pass, cutOff, home, told, requests, outcome, key } = await database({
      options: "MaxDataLoss=2s",
    });
    assert.is(await outcome(acceptDataLoss(requests, unit, key())), "data-not-waiting");

    const reconnect = cutOff("m1");
    await pass(20_000);
    assert.is(told("data-waiting").length, 1);
    assert.match(
      told("data-waiting")[0] ?? "",
      /the limit is 2 s.* flotillactl data accept-loss db.service$/,
    );

    if (expected === "m1") reconnect();
    else await acceptDataLoss(requests, unit, key());

    await pass(20_000);
    assert.is(home(unit), expected);
  }
});

test("a standby whose replication fails is reported at once and replaced", async () => {
  const { backups, save, state, told } = await database({ environment: "BACKUP_COPY=" });
  const standby = () => state.newestData.get(unit)?.copy?.machine;
  backups.succeed = () => standby() !== "m2";
  await save();
  assert.match(told("backup-failed")[0] ?? "", "replication of db.service to machine m2 failed; see");
  assert.is(standby(), "m2");

  for (let run = 0; run < 8; run++) await save();
  assert.is(standby(), "m3");
  assert.equal([told("backup-failed").length, told("backup-good").length], [1, 1]);
  assert.is(state.newestData.get(unit)?.fallback, undefined);
});

test("a new standby gets its first replica without waiting for the timer", async () => {
  const { move, state, pass } = await database({ environment: "BACKUP_COPY= BACKUP_STOPPED=no" });
  await move("m2");
  assert.is(state.backups.get(unit)?.at, null);

  await pass(10_000);
  assert.is(state.backups.get(unit)?.machine, "m2");
});

test("the last replica stays usable while no other standby works", async () => {
  for (const runs of [8, 30]) {
    const { backups, save, state, told, cutOff, pass } = await database({ environment: "BACKUP_COPY=" });
    const { machine, number } = state.newestData.get(unit)?.copy ?? {};
    backups.succeed = () => false;
    for (let run = 0; run < runs; run++) await save();
    assert.is(told("copy-place").length, runs === 8 ? 2 : 3);

    cutOff("m1");
    for (const id of ["m2", "m3"]) cutOff(id);
    await pass(10_000);

    const { copy, departure } = state.newestData.get(unit) ?? {};
    assert.equal([copy?.machine, copy?.number], [machine, number]);
    assert.type(departure?.savedAt, "number");
  }
});

test("the directory that a lossless move left is deleted after the next backup", async () => {
  const { move, save, deletedOn, state } = await database();
  const stay = state.newestData.get(unit)?.stay;
  await move("m2");
  assert.equal(deletedOn("m1"), []);

  await save();
  await save();
  assert.equal(deletedOn("m1"), [`delete /var/lib/db of ${stay}`]);
});

test("a move deletes no directory of which the backup excludes files", async () => {
  const helperOptions = '[Service]\nExecStart=/bin/save "--exclude=data"';
  const { move, save, deletedOn, state } = await database({
    helperOptions: `${helperOptions}\n[X-Flotilla]`,
  });

  const found = {
    kind: "data",
    path: "/var/lib/db",
    placementNumber: state.newestData.get(unit)!.stay,
  } as const;

  await move("m2");
  await save();
  await save();
  assert.equal(deletedOn("m1"), []);
  assert.is(roleOf(state.newestData.get(unit)!, "m1", found), "set-aside");
});

test("a directory cannot be deleted while its own service or another one needs it", async () => {
  const { leader, state, destroy, start } = await database();
  const dataset = state.newestData.get(unit)!;
  const data = { kind: "data", path: "/var/lib/db", placementNumber: dataset.stay } as const;
  assert.is(userOf(leader.view, unit, "m2", data), unit, "shared storage");
  assert.is(userOf(leader.view, unit, "m2", { ...data, placementNumber: 1 }), undefined);
  assert.is(roleOf(dataset, "m2", { ...data, placementNumber: 0 }), undefined);

  await destroy();
  assert.is(userOf(leader.view, unit, "m1", data), undefined);

  await start({ "other.service": "[Service]\nExecStart=/bin/x --dir /var/lib/db/inner\n" });
  assert.is(userOf(leader.view, unit, "m1", data), "other.service");
});

test.run();
