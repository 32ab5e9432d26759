import { execFileSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createClient } from "../../../src/api/client/client.ts";
import { findProblems } from "../../../src/api/contract/health.ts";
import { describeProblem } from "../../../src/api/contract/problem.ts";
import { askForStatus, formatStatus } from "../../../src/cli/commands/cluster.ts";
import { describeReady, lostIn } from "../../../src/features/readiness/commands/report.ts";
import { readyAnswer } from "../../../src/features/readiness/routes/contract.ts";
import { parseAnswers } from "../../../src/features/readiness/scripts.ts";
import { renderArgument } from "../../../src/template/settings.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { shellScript } from "../../../src/util/shell-script.ts";
import { machineView, unitView } from "../../page/state.ts";
import { type ServedCluster, served } from "../served.ts";

const service = "[Service]\nExecStart=/bin/sh\n";
const mounted = "[Unit]\nRequiresMountsFor=/mnt/db\n";
const mount = { "mnt-db.mount": "[Mount]\nWhat=/dev/sdb\nWhere=/mnt/db\n" };
const instances = (text) => Object.fromEntries([1, 2, 3].map((n) => [`web@${n}.service`, text]));
const spread = `${service}[X-Fleet]\nConflicts=web@*.service\n`;
let cluster: ServedCluster;

test.before.each(async () => {
  cluster = await served(["m1", "m2", "m3"]);
});

test.after.each(() => cluster.end());

const status = () =>
  askForStatus(createClient({ endpoint: { kind: "unix", path: cluster.socket }, clock: systemClock }));

async function ready() {
  const answer = readyAnswer.parse((await cluster.ask("GET", "/v1/ready")).json);
  return { ...answer, lost: [...lostIn(answer)].sort(), text: describeReady(answer, 0).join("\n") };
}

/** Lets the machines run the real script on this host. `changes` replaces answers on all machines but `home`. */
function inspect(home = "", changes = {}) {
  for (const [id, { link }] of Object.entries(cluster.machines)) {
    link.lookAhead = async (_mounts, _units, questions) => {
      const output = execFileSync("bash", ["-c", shellScript("features/readiness/scripts/start-check.sh")], {
        input: `${questions.join("\n")}\n`,
      });

      const found = parseAnswers(String(output));
      assert.match(found.get("space /run"), /^\d+$/);

      const answers = new Map([
        ...found,
        ["space /run", "1000000000"],
        ...Object.entries(id === home ? {} : changes),
      ]);

      return { problems: new Map(), startMs: new Map(), answers };
    };
  }
}

test("cluster status, ready and the metrics show the same problems", async () => {
  await cluster.start({
    "fine.service": service,
    "failed.service": service,
    "stopped.service": service,
    "none.service": `${service}[X-Fleet]\nMachineMetadata=disk=ssd\n`,
    "late.service": `${service}[X-Flotilla]\nAfter=none.service\n`,
    "own.service": `${service}StateDirectory=own\n`,
  });

  cluster.machines[cluster.home("failed.service")].become("failed.service", "failed");
  cluster.machines[cluster.home("stopped.service")].become("stopped.service", "inactive");
  await cluster.pass(100);

  const expected = [
    "unit-unplaced critical none.service",
    "unit-failed critical failed.service",
    "unit-stopped critical stopped.service",
    "unit-waiting warning late.service",
    "data-unprotected warning own.service",
  ];

  const { findings, units, isHealthy } = await status();
  assert.equal([units, isHealthy], [{ good: 2, all: 6 }, false]);

  for (const problems of [findings, (await ready()).problems]) {
    assert.equal(
      problems.map(({ kind, severity, unit }) => `${kind} ${severity} ${unit}`),
      expected,
    );
  }

  const series = (await cluster.ask("GET", "/metrics")).text.matchAll(
    /^flotilla_problem\{kind="(.*)",severity="(.*)",subject="(.*)"\} 1$/gm,
  );
  assert.equal(
    [...series].map((match) => match.slice(1).join(" ")),
    expected,
  );
});

test("an active unit can be unhealthy, and a machine that answers can be unusable", () => {
  const [good, full] = [machineView(1), machineView(2, { status: "connecting", statusReason: "no space" })];
  const units = [
    unitView("a.service", good, { health: { status: "unhealthy", reason: "it crashes", since: null } }),
    unitView("b.service", full, { observed: [{ machine: full, active: "unknown" }] }),
  ];

  const problems = findProblems({ leader: "m1", members: [], machines: [good, full], units, volumes: [] });
  assert.equal(
    problems.map(({ kind }) => kind),
    ["machine-unavailable", "unit-unreachable", "unit-unhealthy"],
  );
});

test("replicas survive as 2 of 3, but not with the last healthy one", async () => {
  await cluster.start(instances(spread));
  const { lost, text } = await ready();
  assert.equal(lost, []);
  assert.match(text, "2 of 3 replicas remain without web@1.service");

  cluster.cutOff(cluster.home("web@1.service"));
  await cluster.pass(20_000);

  const degraded = await status();
  assert.ok(formatStatus(degraded, []).includes("replicas  2 of 3 running: web@.service"));
  assert.equal(
    degraded.findings.map(({ severity }) => severity),
    ["warning", "warning"],
  );

  cluster.machines[cluster.home("web@2.service")].become("web@2.service", "failed");
  await cluster.pass(100);
  assert.ok((await ready()).lost.includes("web@3.service"));
});

test("exclusive instances do not stand in for each other", async () => {
  await cluster.start(instances(`${spread}[X-Flotilla]\nExclusive=yes\n`));
  assert.is((await ready()).lost.length, 3);
});

test("ready finds a missing program, file, user or group, and says what it cannot check", async () => {
  await cluster.start({
    ...mount,
    "file.service": `${service}EnvironmentFile=/no/env\n`,
    "group.service": `${service}Group=no-such-group\n`,
    "program.service": '[Service]\nExecStartPre=/bin/sh -c true\nExecStart=+"/no/such %N" -x\n',
    "user.service": `${service}User=no-such-user\n`,
    "optional.service":
      "[Service]\nExecStartPre=-/no/x\nExecStart=sh\nEnvironmentFile=-/no/env\nDynamicUser=yes\nUser=no-such-user\n",
    "built.service": '[Service]\nExecStartPre=sh build -o"/no/built"\nExecStart=/no/built\n',
    "fetched.service": "[Service]\nExecStartPre=cp /bin/sh /no/app\nExecStart=/no/app\n",
    "volume.service": `${mounted}[Service]\nExecStart=/mnt/db/app\n`,
  });

  inspect();
  const { lost, text } = await ready();
  assert.equal(lost, ["file.service", "group.service", "program.service", "user.service"]);
  assert.match(text, /cannot start on \S+ program \/no\/such program of program.service is missing/);
  assert.match(
    text,
    /not checked on \S+ program \/mnt\/db\/app of volume.service: the path is on mnt-db.mount/,
  );
  assert.match(
    text,
    /not checked on \S+ program \/no\/app of fetched.service: the unit may create it when it starts/,
  );
});

test("ready finds a target without the version of PostgreSQL that the data needs", async () => {
  const { name, text } = await renderArgument("postgresql.service", ["name=db", "mount=/mnt/db"]);
  await cluster.start({ ...mount, [name]: text.replace(/^HealthCheck=.*/m, "") });

  const report = async (here, there) => {
    for (const [id, { link }] of Object.entries(cluster.machines)) {
      const answers = new Map([["postgresql /mnt/db/db-data", id === cluster.home(name) ? here : there]]);
      link.lookAhead = async () => ({ problems: new Map(), startMs: new Map(), answers });
    }

    return (await ready()).text;
  };

  assert.match(
    await report("15:15:17", "unknown:15"),
    /^The only service would survive the loss of any one machine\n/,
  );
  assert.match(await report("15:15:17", "17:17"), /^1 of 1 .*PostgreSQL 15 of db.service is missing/s);
  assert.match(await report("unknown:15", "unknown"), /^1 of 1 .*PostgreSQL of db.service is missing/s);
  assert.match(await report("unknown:15", "unknown:15"), "the version of its data is unknown");
});

test("ready finds a full /run and another uid on the target, and names a target that is silent", async () => {
  await cluster.start({ ...mount, "db.service": `${mounted}${service}User=root\n` });

  const report = async (changes) => {
    inspect(cluster.home("db.service"), changes);
    return (await ready()).text;
  };

  assert.match(await report({}), /^The only service would survive the loss of any one machine\n/);
  assert.match(await report({ "space /run": "4096" }), /^1 of 1 .*\/run has 0 MiB free/s);
  assert.match(
    await report({ "user root": "101" }),
    /^1 of 1 .*has uid 101 on the target machine, but uid 0 on the current machine/s,
  );

  for (const { link } of Object.values(cluster.machines)) link.lookAhead = async () => undefined;
  assert.match((await ready()).text, /as far as could be checked\n.*: no response/);
});

test("a wait for data, a failing standby and a backup that never ran are each reported once", () => {
  const machines = [machineView(1), machineView(2)];

  const job = (name, backupOf, active) =>
    unitView(name, machines[0], {
      desired: "loaded",
      backupOf,
      observed: [{ machine: machines[0], active, sub: active }],
    });

  const at = "2026-01-01T00:00:00Z";
  const units = [
    unitView("a.service", undefined, {
      reasons: [{ machine: null, constraint: "MaxDataLoss=", message: "too old" }],
    }),
    unitView("b.service", machines[0], {
      backup: { by: "b-copy.service", at, failingSince: at, copiedTo: machines[1] },
    }),
    job("b-copy.service", "b.service", "failed"),
    unitView("c.service", machines[0]),
    job("c-save.service", "c.service", "inactive"),
  ];
  assert.equal(
    findProblems({ leader: "m1", members: [], machines, units, volumes: [] }).map(describeProblem),
    [
      "a.service is waiting for a machine: MaxDataLoss= too old",
      "b.service cannot be replicated to its standby w2: see flotillactl journal b-copy.service",
      "c.service has no backup yet",
    ],
  );
});

test("another uid is no obstacle for a service whose start changes the owner of its data", async () => {
  const script = "ExecStartPre=+/bin/sh -s\nStandardInputText=chown -R root: /mnt/db\n";
  await cluster.start({ ...mount, "db.service": `${mounted}${service}User=root\n${script}` });
  inspect(cluster.home("db.service"), { "user root": "101" });

  assert.match(
    (await ready()).text,
    /^The only service would survive.*the unit must change the data's owner when it starts/s,
  );
});

test("the interrupted backup of a stopped service is no problem", () => {
  const machine = machineView(1);
  const backup = { by: "save.service", at: null, isLate: false, failingSince: "2026-01-01T00:00:00Z" };

  const kinds = (desired, active) => {
    const more = { desired, backup, archive: backup, observed: [{ machine, active, sub: active }] };
    const units = [unitView("db.service", machine, more)];
    return findProblems({ leader: "m1", members: [], machines: [machine], units, volumes: [] }).map(
      ({ kind }) => kind,
    );
  };

  assert.equal(kinds("loaded", "inactive"), []);
  assert.equal(kinds("loaded", "active"), ["backup-failed", "backup-failed"]);
});

test("failing logins to a ready machine are one critical problem with the members and the causes", () => {
  const problems = (status) => {
    const machine = machineView(1, { status });
    const members = ["m1", "m2", "m3"].map((id) => ({
      ...{ id, status: "up" },
      loginFailures: id === "m1" ? undefined : { [machine.id]: "the machine rejected the SSH key" },
    }));

    return findProblems({ leader: "m1", members, machines: [machine], units: [], volumes: [] });
  };

  assert.equal(
    problems("ready").map((problem) => `${problem.severity}: ${describeProblem(problem)}`),
    ["critical: a new leader could not log in to w1 from m2, m3: the machine rejected the SSH key"],
  );
  assert.equal(
    problems("lost").map(({ kind }) => kind),
    ["machine-unavailable"],
  );
});

test("a derived unit names the service that it belongs to", async () => {
  const options = "Address=192.0.2.200/24\nData=/var/lib/db\nDataBackup=/nas/db\n";
  const files = [{ kind: "file", name: "restic.env", text: "RESTIC_PASSWORD=secret" }];
  await cluster.requests.submit(
    [{ name: "db.service", text: `${service}[X-Flotilla]\n${options}`, files }],
    { desired: "launched" },
    "key",
  );

  const { units } = (await cluster.ask("GET", "/v1/units")).json;
  assert.ok(units.length >= 5);

  for (const { name, partOf } of units) {
    assert.is(partOf, name === "db.service" ? undefined : "db.service", name);
  }
});

test.run();
