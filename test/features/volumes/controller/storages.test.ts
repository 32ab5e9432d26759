import { test } from "uvu";
import * as assert from "uvu/assert";
import { worded } from "../../../../src/core/cluster/events.ts";
import { viewVolumes } from "../../../../src/features/volumes/routes/hooks.ts";
import { type Leading, leading } from "../../../core/leader/leading.ts";
import { directory } from "../scripts/directory.ts";

const mount = "mnt-data.mount";
const redis = "redis.service";
let count = 0;

/** redis on a directory of its own test, which machines have as `put` says. */
async function sharing(...names: readonly string[]) {
  const what = `/srv/data-${++count}`;
  const cluster = await leading(...names);

  const put = (machine: string, found: ReturnType<typeof directory> | undefined) =>
    void cluster.machines[machine]?.directories.set(what, found);

  return {
    ...cluster,
    ...{ what, put },
    units: {
      [mount]: `[Mount]\nWhat=${what}\nWhere=/mnt/data\nOptions=bind\n[X-Fleet]\nGlobal=true\n`,
      [redis]: "[Unit]\nRequiresMountsFor=/mnt/data\n[Service]\nExecStart=/bin/redis\n",
    },
    record: () => cluster.replica.state.storages.get(what),
    looks: (machine: string) =>
      cluster.machines[machine]?.done.filter((step) => step === `look ${what}`).length ?? 0,
    events: () =>
      cluster.replica.state.events
        .map(worded)
        .flatMap(({ kind, message }) => (kind === "storage" ? [message] : [])),
    sharingNow: () => viewVolumes(cluster.leader)[0]?.sharing,
  };
}

const refusalsOf = ({ leader }: Leading) => leader.placer.refusals(redis).map(({ message }) => message);

const dropInOf = ({ machines }: Leading, name: string) =>
  machines[name]?.files.get(`/run/systemd/system/${mount}.d/zz-flotilla.conf`);

test("a directory that all machines share is marked once, before anything starts, and systemd looks for the mark", async () => {
  const cluster = await sharing("m1", "m2");
  const nas = directory();
  for (const name of ["m1", "m2"]) cluster.put(name, nas);
  await cluster.start(cluster.units);

  const [mark] = nas.marks;
  assert.is(nas.marks.size, 1);
  assert.equal(cluster.record(), { mark, inode: null, machines: { m1: "same", m2: "same" } });
  assert.equal(cluster.events(), [`${cluster.what} is the same directory on 192.0.2.49, 192.0.2.50`]);
  assert.is(cluster.sharingNow(), "proven");

  for (const name of ["m1", "m2"]) {
    assert.match(dropInOf(cluster, name) ?? "", `AssertPathExists=${cluster.what}/${mark}\n`);
  }

  const steps = cluster.machines[cluster.home(redis) ?? ""]?.done ?? [];
  assert.ok(steps.indexOf(`look ${cluster.what}`) < steps.indexOf(`start ${redis}`));

  // Nobody asks again as long as nothing changes.
  const before = cluster.looks("m1");
  await cluster.pass(120_000);
  assert.is(cluster.looks("m1"), before);
});

test("nothing goes to a machine whose directory is another one, and a move there says why", async () => {
  const cluster = await sharing("m1", "m2", "m3");
  const nas = directory();
  for (const name of ["m2", "m3"]) cluster.put(name, nas);
  cluster.put("m1", directory({ isOwn: true }));
  await cluster.start(cluster.units);
  assert.is(cluster.home(redis), "m2");

  const why = `${cluster.what} is not the same directory on 192.0.2.50 and 192.0.2.49`;
  assert.match(cluster.events().join("\n"), why);
  assert.is(cluster.sharingNow(), "partly");
  assert.throws(() => cluster.leader.plannedMoves.plan(redis, "m1"), new RegExp(why));
  assert.is(cluster.leader.plannedMoves.plan(redis, undefined).to, "m3");

  // The NAS is mounted there at last.
  cluster.put("m1", nas);
  await cluster.pass(60_000);
  assert.is(cluster.sharingNow(), "proven");
  assert.is(cluster.leader.plannedMoves.plan(redis, "m1").to, "m1");
});

test("a local directory is not marked while another machine has not answered", async () => {
  const cluster = await sharing("m1", "m2");
  const [own, nas] = [directory({ isOwn: true }), directory()];
  cluster.put("m1", own);
  cluster.put("m2", nas);

  const { link } = cluster.machines.m2;
  const { inspectStorage } = link;
  link.inspectStorage = async () => undefined;
  await cluster.start(cluster.units);
  await cluster.pass(10_000);
  assert.equal([own.marks.size, cluster.home(redis)], [0, undefined]);

  link.inspectStorage = inspectStorage;
  await cluster.pass(60_000);
  assert.equal([nas.marks.size, cluster.home(redis)], [1, "m2"]);
});

test("a service is not placed on a global mount whose directory has not been compared", async () => {
  const cluster = await sharing("m1", "m2");
  const nas = directory();
  cluster.put("m1", directory({ isOwn: true }));
  cluster.put("m2", nas);
  await cluster.start({ [mount]: cluster.units[mount] });

  let isSilent = true;
  for (const { link } of Object.values(cluster.machines)) {
    const { inspectStorage } = link;
    link.inspectStorage = async (question) =>
      isSilent && nas.marks.size > 0 ? undefined : inspectStorage(question);
  }

  await cluster.start({ [redis]: cluster.units[redis] });
  assert.equal([nas.marks.size, cluster.home(redis)], [1, undefined]);

  isSilent = false;
  await cluster.pass(60_000);
  assert.is(cluster.home(redis), "m2");
});

test("what went away unseen is noticed before a planned move stops anything", async () => {
  const cluster = await sharing("m1", "m2");
  await cluster.start(cluster.units);

  const home = cluster.home(redis) ?? "";
  const other = home === "m1" ? "m2" : "m1";
  cluster.put(other, undefined);

  const moved = cluster.requests.move(redis, other, "move").then(
    () => "moved",
    ({ message }) => message,
  );

  await cluster.pass(5_000);
  assert.match(await moved, `${cluster.what} is missing on `);
  assert.is(cluster.machines[home]?.done.includes(`stop ${redis}`), false);
});

test("who asks again for what waits for its storage is told of what is there now", async () => {
  const cluster = await sharing("m1", "m2");
  for (const name of ["m1", "m2"]) cluster.put(name, undefined);
  await cluster.start(cluster.units);
  await cluster.pass(60_000);
  assert.match(refusalsOf(cluster).join("\n"), `${cluster.what} is missing on 192.0.2.49`);

  const nas = directory();
  for (const name of ["m1", "m2"]) cluster.put(name, nas);

  const asked = cluster.requests.desire([redis], "launched", "again");
  await cluster.pass(100);
  await asked;
  assert.equal(refusalsOf(cluster), []);
  assert.ok(cluster.home(redis));
});

test("the failover target of a suspect machine is looked at before the takeover", async () => {
  const cluster = await sharing("m1", "m2", "m3");
  await cluster.start(cluster.units);

  const home = cluster.home(redis) ?? "";
  await cluster.leader.propose({ kind: "suspect", machine: home, reason: "a test" });
  await cluster.pass(1_100);

  const heir = cluster.leader.view.failoverTargets.get(redis) ?? "";
  assert.ok(cluster.looks(heir) > 2);
});

test("where the source is missing at its start, the group leaves for a machine that has it", async () => {
  const cluster = await sharing("m1", "m2");
  await cluster.start(cluster.units);

  const [home = "", other = ""] = cluster.home(redis) === "m1" ? ["m1", "m2"] : ["m2", "m1"];
  cluster.put(other, undefined);
  cluster.machines[other]?.results.set(`start ${redis}`, "dependency");

  const { placements } = cluster.replica.state;
  const { bootId, generation } = placements.get(redis)!;
  const from = [{ machine: home, bootId, units: [{ unit: redis, generation }] }];
  await cluster.leader.propose({ kind: "move", to: other, from, reason: "asked for" });
  await cluster.pass(10_000);
  assert.is(cluster.home(redis), home);
  assert.match(cluster.events().at(-1) ?? "", `${cluster.what} is missing on `);
});

test("a mount that moves with its service needs its source, and is not compared", async () => {
  const cluster = await sharing("m1", "m2");
  const { units, machines, home, what } = cluster;
  cluster.put("m1", undefined);
  cluster.put("m2", directory());
  for (const unit of [mount, redis]) machines["m1"]?.results.set(`start ${unit}`, "assert");
  await cluster.start({ ...units, [mount]: `[Mount]\nWhat=${what}\nWhere=/mnt/data\nOptions=bind\n` });
  await cluster.pass(5_000);
  assert.equal([home(mount), home(redis)], ["m2", "m2"]);
  assert.equal(cluster.record()?.machines, { m1: "missing" });
  assert.is(cluster.looks("m2"), 0);
});

test("where no machine has it, each says so", async () => {
  const cluster = await sharing("m1", "m2");
  for (const name of ["m1", "m2"]) cluster.put(name, undefined);
  await cluster.start(cluster.units);
  assert.is(cluster.home(redis), undefined);
  assert.equal(
    refusalsOf(cluster),
    ["192.0.2.49", "192.0.2.50"].map((at) => `${cluster.what} is missing on ${at}: mount the storage there`),
  );
  assert.is(cluster.sharingNow(), "unproven");

  const nas = directory();
  cluster.put("m2", nas);
  await cluster.pass(60_000);
  assert.is(cluster.home(redis), "m2");
});

test("where nothing can be written, machines are compared by what they see at the same time", async () => {
  const cluster = await sharing("m1", "m2", "m3");
  const nas = directory({ isReadOnly: true });
  for (const name of ["m1", "m2"]) cluster.put(name, nas);
  cluster.put("m3", directory({ isReadOnly: true }));
  await cluster.start(cluster.units);

  const machines = { m1: "same", m2: "same", m3: "other" } as const;
  assert.equal(cluster.record(), { mark: null, inode: nas.inode, machines });
  assert.match(dropInOf(cluster, "m1") ?? "", `AssertPathExists=${cluster.what}\n`);
});

test("a mark that somebody removed is written again where the storage is in use, and nowhere else", async () => {
  const cluster = await sharing("m1", "m2");
  const nas = directory();
  for (const name of ["m1", "m2"]) cluster.put(name, nas);
  await cluster.start(cluster.units);

  const [mark = ""] = nas.marks;
  const home = cluster.machines[cluster.home(redis) ?? ""];

  const lookAgain = (where: string) =>
    cluster.start({
      [`mnt-${where}.mount`]: `[Mount]\nWhat=${cluster.what}\nOptions=bind\n[X-Fleet]\nGlobal=true\n`,
    });

  home?.become(mount, "active");
  nas.marks.clear();
  await lookAgain("second");
  assert.equal([...nas.marks], [mark]);

  nas.marks.clear();
  for (const { become, results } of Object.values(cluster.machines)) {
    for (const name of [mount, "mnt-second.mount"]) become(name, "inactive");
    results.set("start mnt-third.mount", "assert");
  }

  await lookAgain("third");
  await cluster.pass(5_000);
  assert.is(nas.marks.size, 0);
  assert.match(
    refusalsOf(cluster).join("\n"),
    `if the storage is correct, run touch ${cluster.what}/${mark} there`,
  );
});

test("when its mount is destroyed, another directory may take the place of this one", async () => {
  const cluster = await sharing("m1", "m2");
  await cluster.start(cluster.units);
  await cluster.requests.destroy([redis, mount], "destroy");
  await cluster.pass(5_000);
  assert.is(cluster.record(), undefined);
});

test.run();
