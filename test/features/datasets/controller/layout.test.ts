import { test } from "uvu";
import * as assert from "uvu/assert";
import { traitsOf } from "../../../../src/api/views/unit.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { declaredPaths } from "../../../../src/features/datasets/decisions/data-loss.ts";
import { forgetDataset } from "../../../../src/features/datasets/requests.ts";
import { leading } from "../../../core/leader/leading.ts";

const service = (...lines) => {
  const standby = lines.some((line) => line.startsWith("DataStandby=")) ? [] : ["DataStandby=restic"];
  return `[Service]\nExecStart=/bin/x\n[X-Flotilla]\n${[...standby, ...lines].join("\n")}\n`;
};

const files = [{ kind: "file", name: "restic.env", text: "RESTIC_PASSWORD=p" }];
const dataOf = (...lines) => parseUnit("app.service", service(...lines)).flotilla.data;
const inPool = (name, ...mounts) => ({ directory: `/var/lib/flotilla-pool/${name}.service`, mounts });

const failureOf = (promise) =>
  promise.then(
    () => "",
    ({ code, message }) => `${code}: ${message}`,
  );

async function cluster() {
  const made = await leading("m1", "m2");
  let key = 0;

  const send = async (units, more) => {
    await made.requests.submit(units, { desired: "launched", replace: true, ...more }, `k${++key}`);
    await made.pass(1000);
  };

  const pathsOf = (name) => {
    const { repository: _, ...paths } = declaredPaths(made.leader.view, `${name}.service`);
    return paths;
  };

  const submit = async (name, ...lines) => {
    await send([{ name: `${name}.service`, text: service(...lines), files }]);
    return pathsOf(name);
  };

  const renew = async (name, intoPool) => {
    const { text } = made.replica.state.units.get(`${name}.service`);
    await send([{ name: `${name}.service`, text }], { renewal: { intoPool } });
    return pathsOf(name);
  };

  const answerProbes = (...answers) => {
    for (const [index, { link }] of Object.values(made.machines).entries()) {
      link.lookAhead = async (_mounts, _units, questions) => ({
        answers: new Map(
          questions.map((question) => [
            question,
            /^contents .*-pool\/(?!earlier)/.test(question)
              ? "missing"
              : /^(pool|subvolume|contents|file) /.test(question)
                ? answers[index]
                : "found",
          ]),
        ),
      });
    }
  };

  return { ...made, send, submit, renew, answerProbes };
}

test("Data= and DataKeep= add, and a line that 0.5.0 never read cannot make a stored unit invalid", () => {
  assert.equal(dataOf("Data=/a", "Data=/b/", "Data=/a").directories, ["/a", "/b"]);
  assert.equal(dataOf("Data=/a", "Data=", "Data=/b").directories, ["/b"]);
  assert.equal(dataOf("Data=/a", "DataKeep=daily=7", "DataKeep=monthly=12").keep, [
    "--keep-daily=7",
    "--keep-monthly=12",
  ]);

  const { flotilla, warnings } = parseUnit("app.service", service("Data=relative", "Data=/b"));
  assert.equal(flotilla.data.directories, ["/b"]);
  assert.match(warnings[0].message, "Data=relative is invalid");
});

test("with DynamicUser=, a state directory is saved where it really is", () => {
  const dynamic = ["[Service]", "DynamicUser=yes", "StateDirectory=x y/z:link"];
  const declared = ["x/db", "y", "xx", "private/x"].map((name) => `Data=/var/lib/${name}`);
  assert.equal(
    dataOf(...declared, ...dynamic).directories,
    ["private/x/db", "private/y", "xx", "private/x"].map((name) => `/var/lib/${name}`),
  );
});

test("a new dataset goes into the pool if every machine has one; an existing one only on request", async () => {
  const { submit, renew, answerProbes, leader } = await cluster();
  answerProbes("found", "missing");
  assert.equal(await submit("earlier", "Data=/earlier"), inPool("earlier", "/earlier"), "its data are there");
  assert.equal(await submit("old", "Data=/old"), { directory: "/old" });
  assert.match(await failureOf(renew("old", true)), "pool-missing");

  answerProbes("found", "found");
  assert.equal(await submit("new", "Data=/new"), inPool("new", "/new"));
  assert.equal(await submit("old", "Data=/old", "DataInterval=9s"), { directory: "/old" });
  assert.equal(await submit("old", "Data=/old", "Data=/more"), {
    directory: "/old.dataset",
    mounts: ["/old", "/more"],
  });
  assert.equal(await renew("old", true), inPool("old", "/old", "/more"));

  answerProbes("missing", "missing");
  assert.equal(await submit("new", "Data=/new", "DataInterval=9s"), inPool("new", "/new"));
  leader.end();
});

test("a dataset in the pool outlives its service, and no definition hides its data", async () => {
  const { submit, send, answerProbes, requests, pass, leader } = await cluster();
  answerProbes("found", "found");
  await submit("app", "Data=/a", "Data=/b");
  assert.match(await failureOf(submit("app", "Data=/a")), /^data-relocated: without Data=\/b/);

  await requests.destroy(["app.service"], "destroy");
  await pass(5_000);

  const bare = { name: "app.service", text: "[Service]\nExecStart=/bin/x\n" };
  assert.match(await failureOf(send([bare])), "data-relocated");
  assert.equal(await submit("renamed", "Data=/a", "Data=/b"), inPool("app", "/a", "/b"));
  assert.is((await submit("app", "Data=/c")).directory, "/var/lib/flotilla-pool/app.service-2");
  leader.end();
});

test("a new path for existing data is refused, until the dataset is forgotten", async () => {
  const { submit, answerProbes, requests, pass, leader } = await cluster();
  answerProbes("missing", "missing");
  await submit("app", "Data=/srv/a");

  for (const path of ["/srv/b", "/srv"]) {
    assert.match(await failureOf(submit("app", `Data=${path}`)), "data-relocated");
  }

  await requests.desire(["app.service"], "loaded", "stop");
  await pass(5_000);
  await forgetDataset(requests, "app.service", "forget");
  assert.equal(await submit("app", "Data=/srv/b"), { directory: "/srv/b" });
  leader.end();
});

test("a repository inside any of the data directories is refused", async () => {
  const { submit, answerProbes, leader } = await cluster();
  answerProbes("missing", "missing");

  assert.match(
    await failureOf(submit("app", "Data=/a", "Data=/b", "DataBackup=/a/x")),
    "inside the data directory /a",
  );
  leader.end();
});

test("data on a mount unit stay there, and directories that cannot be combined are refused", async () => {
  const { submit, send, answerProbes, leader } = await cluster();
  answerProbes("found", "found");
  await send([{ name: "mnt.mount", text: "[Mount]\nWhat=nas:/x\nWhere=/mnt\nType=nfs\n" }]);
  assert.equal(await submit("shared", "Data=/mnt/a"), { directory: "/mnt/a" });
  assert.match(await failureOf(submit("two", "Data=/mnt/b", "Data=/c")), "mnt.mount provides");

  await send([{ name: "srv-media.mount", text: "[Mount]\nWhat=nas:/y\nWhere=/srv/media\nType=nfs\n" }]);
  assert.equal(await submit("above", "Data=/srv"), { directory: "/srv" });
  leader.end();
});

test("a service whose derived units save only its last directory is reported until they are renewed", async () => {
  const { submit, renew, answerProbes, leader, pass } = await cluster();
  answerProbes("missing", "missing");
  await submit("app", "Data=/b");

  const { text, hash, attachments } = parseUnit(
    "app.service",
    service("Data=/a", "Data=/b"),
    "app.service",
    leader.view.catalog.get("app.service").attachments,
  );

  const units = [{ name: "app.service", text, hash, files: attachments }];
  await leader.propose({ kind: "submit", units, replace: true, again: [], wereGlobal: [] });
  await pass(1000);
  assert.is(traitsOf(leader.view, "app.service").knownFault, "its backups do not include /a");
  assert.equal(
    await submit("app", "Data=/a", "Data=/b"),
    { directory: "/b" },
    "an unchanged start restarts nothing",
  );
  assert.equal((await renew("app", false)).mounts, ["/a", "/b"]);
  assert.is(traitsOf(leader.view, "app.service").knownFault, undefined);
  leader.end();
});

test("of nested directories the outer one is saved, unless the inner one has snapshots or is a database", async () => {
  const { submit, answerProbes, leader } = await cluster();
  answerProbes("missing", "missing");
  assert.equal(await submit("a", "Data=/a", "Data=/a/db"), { directory: "/a" });
  assert.equal((await submit("b", "Data=/b/db", "Data=/b", "Data=/bb")).mounts, ["/b", "/bb"]);
  assert.equal(await submit("c", "Data=/c", "Data=/c/db", "DataKind=redis"), { directory: "/c/db" });

  await submit("d", "Data=/d/db");
  assert.equal(await submit("d", "Data=/d/db", "Data=/d"), { directory: "/d/db" });

  for (const name of "abcd") assert.is(traitsOf(leader.view, `${name}.service`).knownFault, undefined);
  leader.end();
});

test("slow machines get more time, and data stay outside the pool only with a warning", async () => {
  const { submit, machines, requests, leader } = await cluster();
  let neededS = 10;
  for (const { link } of Object.values(machines)) {
    link.lookAhead = async (_mounts, _units, questions, limitS = 4) =>
      limitS < neededS ? undefined : { answers: new Map(questions.map((one) => [one, "found"])) };
  }

  assert.equal(await submit("a", "Data=/a"), inPool("a", "/a"));
  assert.equal(await submit("b", "Data=/b", "DataStandby=yes", "DataBackup=/nas"), inPool("b", "/b"));

  neededS = 100;

  const [{ warnings }] = await requests.submit(
    [{ name: "c.service", text: service("Data=/c"), files }],
    {},
    "c",
  );
  assert.match(warnings[0].message, /outside the pool.*data import c.service/);
  leader.end();
});

test("the choice waits for machines that are still connecting", async () => {
  const { submit, answerProbes, leader, pass } = await cluster();
  answerProbes("found", "found");
  leader.controllers.get = () => undefined;

  const paths = submit("a", "Data=/a", "DataStandby=yes", "DataBackup=/nas");
  await pass(300);
  delete leader.controllers.get;
  await pass(300);
  assert.equal(await paths, inPool("a", "/a"));
  leader.end();
});

test.run();
