import { test } from "uvu";
import * as assert from "uvu/assert";
import { FlotillaError } from "../../../../src/util/error.ts";
import { served } from "../../../api/served.ts";

const unit = "app.service";
const timeOf = (id) => `2026-01-0${id[0]}T00:00:00.000Z`;

test("the snapshots of every connected machine are listed, and read where they are", async () => {
  const performed = [];
  let failure: Error | undefined;
  const cluster = await served(["m1", "m2", "m3"], {
    backup: async (_machine, _by, operation) => {
      performed.push(operation);
      if (operation.do !== "list") return "";
      if (failure) throw failure;

      return JSON.stringify([{ short_id: "3333", time: timeOf("3") }]);
    },
  });

  await cluster.start({
    [unit]: "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nData=/srv/app\nDataStandby=btrfs\n",
  });

  const { newestData, machines } = cluster.replica.state;
  while (!newestData.get(unit)?.keys) await cluster.pass(1_000);

  const { machine: home, copy } = newestData.get(unit);
  const former = [...machines.keys()].find((id) => id !== home && id !== copy.machine);

  const keep = (machine, ...ids) => {
    cluster.machines[machine].link.measureData = async () =>
      ids.map((id) => `${id[0]}_1_1_${timeOf(id)}_${id}_m`).join("\n");
  };

  keep(home, "2222", "3333");
  keep(former, "1111", "2222", "9999");

  let granted = [];
  cluster.machines[former].link.authorizeReplication = async (grants) => {
    granted = grants.map((grant) => grant.unit);
  };

  const ask = async (body) => (await cluster.ask("POST", "/v1/backups", { body: { unit, ...body } })).json;
  const ids = async () => (await ask({ do: "list" })).snapshots.map(({ id }) => id);

  assert.equal(await ids(), ["1111", "2222", "9999", "3333"], "a leftover is never the latest");

  for (const action of ["ask", "verify"]) {
    await ask({ do: action });
    assert.equal([performed.at(-1).snapshot, performed.at(-1).from], ["3333", undefined]);

    await ask({ do: action, snapshot: "2222" });
    assert.is(performed.at(-1).from.host, "");

    await ask({ do: action, snapshot: "1111", limitS: 10 });
    assert.match(performed.at(-1).from.host, machines.get(former).address);
    assert.equal(granted, [unit]);
  }

  await cluster.pass(30_000);
  assert.equal(granted, []);

  failure = new FlotillaError("backup-unreachable", "no route");
  assert.is((await ids()).length, 4);
  assert.match((await ask({ do: "list" })).output, "no route");
  assert.match(JSON.stringify(await ask({ do: "verify" })), "backup-unreachable");

  // The state of a service that has moved while it was stopped.
  failure = new FlotillaError("backup-no-machine", "the service has no standby machine");
  keep(home);
  keep(copy.machine, "3333");
  assert.is((await ask({ do: "list" })).output, "");
  assert.equal(await ids(), ["1111", "2222", "9999", "3333"]);
  await cluster.end();
});

test("snapshots are listed by their serial numbers, whatever their dates", async () => {
  const ids = ["8888", "4444", "9999", "2222", "3333"];
  const listed = ids.slice(1);
  const rows = JSON.stringify(listed.map((id) => ({ short_id: id, time: timeOf(id) })));
  const backup = async () => [rows, ...listed.map((id) => `${id} own`)].join("\n");
  const cluster = await served(["m1", "m2", "m3"], { backup });
  await cluster.start({
    [unit]: "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nData=/srv/app\nDataStandby=btrfs\n",
  });

  const { newestData } = cluster.replica.state;
  while (!newestData.get(unit)?.copy) await cluster.pass(1_000);

  const names = ids.map((id, serial) => `${serial}_1_1_${timeOf(id)}_${id}_m`);
  const { machine: home, copy } = newestData.get(unit);
  for (const [id, { link }] of Object.entries(cluster.machines)) {
    link.measureData = async () => ([home, copy.machine].includes(id) ? names.slice(1).join("\n") : names[0]);
  }

  const { json } = await cluster.ask("POST", "/v1/backups", { body: { unit, do: "list" } });
  await cluster.end();
  assert.equal(
    json.snapshots.map(({ id }) => id),
    ids,
  );
});

test("a restic standby that has no snapshot yet is not taken for a missing repository", async () => {
  const failure = new FlotillaError("backup-unreachable", "no repository", { hint: "backup init" });
  const cluster = await served(["m1", "m2"], { backup: () => Promise.reject(failure) });

  for (const { link } of Object.values(cluster.machines)) {
    link.lookAhead = async (_mounts, _units, questions = []) => ({
      answers: new Map(questions.map((one) => [one, /^(pool|subvolume) /.test(one) ? "missing" : "found"])),
    });
  }

  try {
    await cluster.start({
      [unit]: "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nData=/srv/app\nDataStandby=yes\n",
    });
    await cluster.pass(5_000);

    for (const action of ["list", "verify"]) {
      const { json } = await cluster.ask("POST", "/v1/backups", { body: { unit, do: action } });
      assert.match(JSON.stringify(json), /has no snapshot yet.*backup run/);
    }
  } finally {
    await cluster.end();
  }
});

test.run();
