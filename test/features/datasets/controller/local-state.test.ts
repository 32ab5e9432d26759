import { test } from "uvu";
import * as assert from "uvu/assert";
import { takeSnapshot } from "../../../../src/features/datasets/controller/pins.ts";
import { acceptDataLoss, recordImport } from "../../../../src/features/datasets/requests.ts";
import { findTemplate } from "../../../../src/template/find.ts";
import { renderTemplate } from "../../../../src/template/render.ts";
import { leading } from "../../../core/leader/leading.ts";
import { database, unit as db, unitsOf } from "../decisions/database.ts";

const app = "app.service";
const service = (lines) => `[Service]\nExecStart=/bin/x\n${lines}\n`;
const stateful = service("StateDirectory=app");
const declared = service("[X-Flotilla]\nData=/var/lib/app\nDataStandby=btrfs");

/** `files` has entries such as `m2 /var/lib/app`. */
async function cluster(...given) {
  const made = await leading("m1", "m2", "m3");
  const files = new Set(given);
  let keys = 0;

  for (const [id, { link }] of Object.entries(made.machines)) {
    const answer = (question) => {
      const [kind, name] = question.split(" ");
      if (kind === "files" || kind === "copy") return files.has(`${id} ${name}`) ? "present" : "empty";
      return kind === "contents" ? "missing" : "found";
    };

    link.lookAhead = async (_mounts, _units, questions = []) => ({
      answers: new Map(questions.map((question) => [question, answer(question)])),
    });
  }

  /** The message and hint of a refusal, or "ok". */
  const outcome = async (request) => {
    const result = request(`key-${++keys}`).then(
      () => "ok",
      ({ message, hint }) => `${message}; ${hint}`,
    );

    await made.pass(15_000);
    return result;
  };

  return {
    ...made,
    files,
    outcome,
    submit: (name, text, desired = "launched") =>
      outcome((key) => made.requests.submit([{ name, text }], { desired, replace: true }, key)),
    desire: (name, desired) => outcome((key) => made.requests.desire([name], desired, key)),
    move: (name, isAccepted = false) =>
      outcome((key) => made.requests.move(name, undefined, key, isAccepted)),
    reasons: (name) =>
      made.leader.placer
        .refusals(name)
        .map(({ message }) => message)
        .join(),
  };
}

const postgresql = renderTemplate(await findTemplate("postgresql.service"), {
  name: "app",
  mount: "/var/lib",
  local: "yes",
});

const staying = {
  "StateDirectory=": [app, stateful],
  "a loss limit": [app, `${stateful}[X-Flotilla]\nMaxDataLoss=1h\n`],
  "BindPaths=": [app, service("BindPaths=/srv/app:/data")],
  "a named volume": [app, "[Service]\nExecStart=/usr/bin/podman run -v v:/data image\n"],
  "a disk outside the cluster": [app, `${stateful}[Unit]\nRequiresMountsFor=/var/lib/app\n`],
  "the template of PostgreSQL": [app, postgresql.text],
  "a shard": ["app@1.service", `${stateful}[X-Fleet]\nConflicts=app@*.service\n`],
};

for (const [kind, [name, text]] of Object.entries(staying)) {
  for (const desired of ["launched", "loaded"]) {
    test(`a ${desired} service with ${kind} neither moves nor fails over`, async () => {
      const { submit, desire, move, outcome, requests, home, cutOff, pass, leader } = await cluster();
      assert.is(await submit(name, text), "ok");
      await desire(name, desired);

      const before = home(name);
      assert.match(await move(name), /would stay behind.*to make the data follow.*MaxDataLoss=infinity/);
      assert.match(await outcome((key) => requests.setDrained(before, true, key)), "would stay behind");

      const back = cutOff(before);
      await pass(200_000);
      assert.is(home(name), undefined);

      back();
      await pass(60_000);
      assert.is(home(name), before);
      leader.end();
    });
  }
}

const mount = { "var-lib-app.mount": "[Mount]\nWhat=/dev/sdb\nWhere=/var/lib/app\n" };

const moving = {
  "no state": { [app]: service("CacheDirectory=app") },
  "disposable state": { [app]: `${stateful}[X-Flotilla]\nMaxDataLoss=infinity\n` },
  "a mount unit": { [app]: stateful, ...mount },
  "only a container's own files": { [app]: "[Service]\nExecStart=/usr/bin/podman run --rm -v /data image\n" },
};

for (const [kind, units] of Object.entries(moving)) {
  test(`a service with ${kind} moves and fails over`, async () => {
    const { start, move, home, cutOff, pass, leader } = await cluster();
    await start(units);
    assert.is(await move(app), "ok");

    const before = home(app);
    cutOff(before);
    await pass(60_000);
    assert.ok(home(app) !== undefined && home(app) !== before);
    leader.end();
  });
}

test("consent lets a service leave its state, once", async () => {
  const { submit, move, outcome, requests, home, cutOff, pass, reasons, leader } = await cluster();
  await submit(app, stateful);
  assert.is(await move(app, true), "ok");

  const second = home(app);
  cutOff(second);
  await pass(60_000);
  assert.match(reasons(app), /accept-loss app.service.*Data=\/var\/lib\/app and DataStandby=yes/);

  assert.is(await outcome((key) => acceptDataLoss(requests, app, key)), "ok");
  assert.ok(home(app) !== undefined && home(app) !== second);
  leader.end();
});

test("the refusal of a removal names a command that can give consent", async () => {
  const { submit, outcome, requests, home, leader } = await cluster();
  await submit(app, stateful);

  const machine = home(app);
  const remove = () => outcome((key) => requests.removeMachine(machine, key));
  assert.match(await remove(), "flotillactl machine drain --accept-data-loss");

  assert.is(await outcome((key) => requests.setDrained(machine, true, key, true)), "ok");
  assert.is(await remove(), "ok");
  leader.end();
});

test("another pin does not separate a service from its state", async () => {
  const { submit, home, leader } = await cluster();
  await submit(app, `${stateful}[X-Fleet]\nMachineID=m2\n`);
  assert.match(
    await submit(app, `${stateful}[X-Fleet]\nMachineID=m3\n`),
    "would leave its latest data behind",
  );
  assert.is(home(app), "m2");
  leader.end();
});

test("a service that no leader saw running stays once it has files, or its machine is silent", async () => {
  const { submit, desire, move, files, home, cutOff, pass, leader } = await cluster();
  await submit(app, stateful, "loaded");
  assert.is(await move(app), "ok");

  files.add(`${home(app)} /var/lib/app`);
  leader.observed([app]);
  await pass(1_000);
  assert.match(await move(app), "would stay behind");

  await submit("other.service", service("StateDirectory=other"), "loaded");
  cutOff(home("other.service"));
  await pass(60_000);
  await desire("other.service", "launched");
  assert.is(home("other.service"), undefined);
  leader.end();
});

test("a directory beside the snapshots holds a service back, and consent keeps the final backup", async () => {
  const { move, home, state, cutOff, pass, save } = await database({
    options: "[Service]\nStateDirectory=db uploads",
  });
  assert.is(await move("m2"), "data-loss");
  assert.is(await move("m2", true), "ok");
  assert.is(state.stays.get(db).at(-1).missingMs, 0);

  await save();
  cutOff("m2");
  await pass(300_000);
  assert.is(home(db), undefined);
});

test("a service whose dataset is empty moves", async () => {
  const { submit, move, home, machines, leader } = await cluster();
  for (const { link } of Object.values(machines)) link.markData = async () => "unmarked";
  await submit(app, declared);

  const before = home(app);
  assert.is(await move(app), "ok");
  assert.ok(home(app) !== undefined && home(app) !== before);
  leader.end();
});

for (const [kind, text] of Object.entries({ "Data=": declared, "StateDirectory=": stateful })) {
  test(`a first start with ${kind} goes to the only machine with files`, async () => {
    const { submit, home, leader } = await cluster("m3 /var/lib/app");
    assert.is(await submit(app, text), "ok");
    assert.is(home(app), "m3");
    leader.end();
  });

  test(`files of ${kind} on several machines are refused until one is chosen`, async () => {
    const { submit, outcome, requests, home, replica, leader } = await cluster(
      "m2 /var/lib/app",
      "m3 /var/lib/app",
    );
    assert.match(
      await submit(app, text),
      /several machines.* on .* on .*data import app.service --from MACHINE/,
    );
    assert.is(replica.state.units.size + replica.state.newestData.size, 0);

    await outcome((key) => recordImport(requests, app, "m3", key));
    assert.is(await submit(app, text), "ok");
    assert.is(home(app), "m3");
    leader.end();
  });
}

test("a first start with DynamicUser= goes to files that are not private yet", async () => {
  const { submit, home, leader } = await cluster("m3 /var/lib/app");
  assert.is(await submit(app, `${declared}[Service]\nDynamicUser=yes\nStateDirectory=app\n`), "ok");
  assert.is(home(app), "m3");
  leader.end();
});

test("existing files are recorded for the service alone, and not for its archive unit", async () => {
  const { requests, outcome, replica, leader } = await cluster("m3 /var/lib/app");
  const text = `${declared}DataBackup=/srv/backups\nSecret=restic.env\n`;
  const files = [
    { kind: "file", name: "restic.env", text: "RESTIC_PASSWORD=x\n", mode: 0o600, isSecret: true },
  ];

  const options = { desired: "launched", replace: true };
  assert.is(await outcome((key) => requests.submit([{ name: app, text, files }], options, key)), "ok");
  leader.end();
  assert.equal([...replica.state.newestData.keys()], [app]);
});

test("files that appear after the submission count too", async () => {
  const { submit, desire, files, home, reasons, pass, leader } = await cluster();
  await submit(app, stateful, "inactive");
  files.add("m2 /var/lib/app").add("m3 /var/lib/app");
  await desire(app, "launched");
  assert.match(reasons(app), "several machines have files");

  files.delete("m2 /var/lib/app");
  await pass(15_000);
  assert.is(home(app), "m3");
  leader.end();
});

for (const [kind, answer] of Object.entries({
  "does not answer": async () => undefined,
  "cannot read the directory": async (_mounts, _units, questions) => ({
    answers: new Map(questions.map((question) => [question, "unknown"])),
  }),
})) {
  test(`a first start waits for a machine that is up, but ${kind}`, async () => {
    const { submit, machines, home, reasons, pass, leader } = await cluster("m3 /var/lib/app");
    const { lookAhead } = machines.m3.link;
    machines.m3.link.lookAhead = answer;
    assert.is(await submit(app, stateful), "ok");
    assert.is(home(app), undefined);
    assert.match(reasons(app), /has not answered.*data import app.service/);

    machines.m3.link.lookAhead = lookAhead;
    await pass(15_000);
    assert.is(home(app), "m3");
    leader.end();
  });
}

for (const [kind, given] of Object.entries({ "no other": [], "one other": ["m2 /var/lib/app"] })) {
  test(`a machine that is down prevents a first start until one is chosen, if ${kind} has files`, async () => {
    const { submit, outcome, requests, cutOff, pass, home, leader } = await cluster(...given);
    cutOff("m3");
    await pass(60_000);
    for (const text of [stateful, declared]) {
      assert.match(await submit(app, text), /may have files in \/var\/lib\/app.*data import app.service/);
    }

    await outcome((key) => recordImport(requests, app, "m2", key));
    assert.is(await submit(app, stateful), "ok");
    assert.is(home(app), "m2");
    leader.end();
  });
}

test("a first start waits for a machine that has failed since the submission", async () => {
  const { submit, desire, machines, cutOff, pass, home, reasons, leader } = await cluster("m3 /var/lib/app");
  const { lookAhead } = machines.m3.link;
  await submit(app, stateful, "inactive");
  const back = cutOff("m3");
  await pass(60_000);
  await desire(app, "launched");
  assert.match(reasons(app), "cannot be reached");

  back().link.lookAhead = lookAhead;
  await pass(60_000);
  assert.is(home(app), "m3");
  leader.end();
});

test("a machine that is down does not hold back a pinned service, or disposable state", async () => {
  const { submit, cutOff, pass, home, leader } = await cluster();
  cutOff("m3");
  await pass(60_000);
  await submit(app, `${stateful}[X-Fleet]\nMachineID=m2\n`);
  await submit("cache.service", service("StateDirectory=cache\n[X-Flotilla]\nMaxDataLoss=infinity"));
  assert.ok(home(app) && home("cache.service"));
  leader.end();
});

test("an unlimited age of snapshots does not choose among the files of several machines", async () => {
  const { submit, leader } = await cluster("m2 /var/lib/app", "m3 /var/lib/app");
  assert.match(await submit(app, `${declared}MaxDataLoss=infinity\n`), "several machines");
  leader.end();
});

test("a proxy that gets an address starts with the certificates of one of its machines", async () => {
  const { submit, home, leader } = await cluster("m2 /var/lib/app-data", "m3 /var/lib/app-data");
  const template = await findTemplate("caddy.service");
  assert.is(
    await submit(app, renderTemplate(template, { name: "app", address: "192.0.2.200/24" }).text),
    "ok",
  );
  assert.is(home(app), "m2");
  leader.end();
});

test("a service with backups that nothing restores waits for its machine", async () => {
  const { submit, home, cutOff, pass, leader } = await cluster();
  await submit("db-backup.service", unitsOf({}).backup, "loaded");
  await submit(db, service("[X-Flotilla]\nExclusive=yes"));

  const before = home(db);
  const back = cutOff(before);
  await pass(200_000);
  assert.is(home(db), undefined);

  back();
  await pass(60_000);
  assert.ok(before !== undefined && home(db) === before);
  leader.end();
});

test("a release needs no snapshot only if the service cannot run although its data are there", async () => {
  const { requests, key, outcome, leader, cutOff, pass, home } = await database({ limit: null });
  const attempt = () => takeSnapshot(leader, db, 10);

  await outcome(requests.desire([db, "db-backup.service", "db-restore.service"], "inactive", key()));
  assert.equal(await attempt(), { snapshot: null, problem: "it is not loaded; run flotillactl load first" });

  const text = `${unitsOf({}).service}[X-Fleet]\nMachineMetadata=disk=none\n`;
  await outcome(requests.submit([{ name: db, text }], { desired: "launched", replace: true }, key()));
  assert.is(home(db), undefined);
  assert.is((await attempt()).isUnavoidable, true);

  cutOff("m1");
  await pass(60_000);
  assert.not.ok((await attempt()).isUnavoidable);
  leader.end();
});

test("a service that cannot run where its files are is refused", async () => {
  const { submit, leader } = await cluster("m2 /var/lib/app");
  assert.match(await submit(app, `${stateful}[X-Fleet]\nMachineMetadata=disk=ssd\n`), "would start empty");
  leader.end();
});

test("the dataset in a pool outranks the files of a package", async () => {
  const pooled = "m2 /var/lib/flotilla-pool/app.service/var/lib/app";
  const { submit, home, leader } = await cluster(pooled, "m1 /var/lib/app", "m3 /var/lib/app");
  assert.is(await submit(app, declared), "ok");
  assert.is(home(app), "m2");
  leader.end();
});

test("instances do not take each other's files, and a renamed service does", async () => {
  const { start, submit, files, home, leader } = await cluster("m3 /var/lib/app");
  const instance = `${stateful}[X-Fleet]\nConflicts=app@*.service\n`;
  await start({ "app@1.service": instance, "app@2.service": instance });
  assert.is(home("app@1.service"), "m3");
  assert.ok(["m1", "m2"].includes(home("app@2.service")));

  await submit("former.service", service("StateDirectory=wiki"));
  files.add(`${home("former.service")} /var/lib/wiki`);
  await submit("latter.service", service("StateDirectory=wiki"));
  assert.is(home("latter.service"), home("former.service"));
  leader.end();
});

test.run();
