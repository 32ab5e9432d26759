import { test } from "uvu";
import * as assert from "uvu/assert";
import type { UnitView } from "../../../../src/api/contract/unit.ts";
import { machineFor } from "../../../../src/features/repairs/commands/remote.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { FakeCluster, machines } from "../../../cli/fake-cluster.ts";
import { buildClient, runClient } from "../../../cli/flotillactl.ts";
import { sshServer } from "../../../cli/ssh-server.ts";

const [m1, m2] = machines;

const find = (unit: object, given?: string) => () =>
  machineFor({ name: "a.service", observed: [], ...unit } as unknown as UnitView, machines, given);

test("a command needs one service on one machine", () => {
  const global = { isGlobal: true, observed: [{ machine: m1 }, { machine: m2 }] };
  assert.is(find({ machine: m2 })(), m2);
  assert.is(find(global, "m2")(), m2);
  assert.throws(find(global), /runs on more than one machine/);
  assert.throws(find(global, "m3"), /not scheduled on .*172.21.8.13/);
  assert.throws(find({ machine: m2 }, "m1"), /not scheduled on .*172.21.8.11/);
  assert.throws(find({ machine: null }), /not scheduled on any machine/);
  assert.throws(find({ name: "a@.service", isTemplate: true }), /is a template/);
  assert.throws(find({ name: "a.mount", machine: m1 }), /is not a service/);
});

const [client, cluster, server] = await Promise.all([buildClient(), FakeCluster.start(), sshServer()]);
cluster.machines = [{ ...m1!, address: "127.0.0.1", port: server.port, hostKey: server.hostKey }];
cluster.add("blog-db.service", "[Service]\nExecStart=/bin/db\n");

// A read-only role gets this answer, and commands must still run.
cluster.routes.set("POST /v1/repairs", () => new FlotillaError("forbidden", "the role may only read"));

const ctl = (...args: string[]) =>
  runClient(client.file, ["--ssh-identity-file", server.identity, ...args], {
    endpoint: cluster.endpoint,
    env: { HOME: server.home },
  });

test.before(async () => assert.is((await ctl("start", "blog-db")).exitCode, 0));

test.after(async () => {
  server.end();
  await cluster.stop();
  await client.remove();
});

test("every word after the unit reaches the machine, and a login that runs nothing is no success", async () => {
  for (const start of [["blog-db"], ["-T", "blog-db"], ["--machine", "m1", "blog-db", "--"]]) {
    const { exitCode, stderr } = await ctl("run", ...start, "--help", "--l", "--", "--machine");
    assert.match(server.commands.pop() ?? "", / run blog-db.service .*"--help" "--l" "--" "--machine"/);
    assert.match(stderr, "SSH to");
    assert.is(exitCode, 4);
  }
});

test("the options of Compose reach the machine, also in a group of flags", async () => {
  for (const mode of ["exec", "run"]) {
    await ctl(mode, "--rm", "-itu", "git", "-e", "UNSET", "-w", "/x", "blog-db", "ls", "-u");
    assert.match(server.commands.pop() ?? "", / git \S*"\/x"\S* \S+ \w+ blog-db.service .*"ls" "-u"/);
  }
});

test("the value of a variable is on no command line", async () => {
  await ctl("exec", "-eA=hunter2", "blog-db", "ls");

  const sent = server.commands.splice(0).join("\n");
  assert.match(sent, /cat >.*\.variables/);
  assert.not.match(sent, "hunter2");
});

test("an entry point needs no command", async () => {
  await ctl("run", "--entrypoint", "sh", "blog-db");
  assert.match(server.commands.pop() ?? "", /"sh"\S* \S+ \S+ \S+ run blog-db.service \S+ --pipe 0 /);
});

for (const [line, message] of Object.entries({
  "run blog-db": /no command given.*flotillactl cat blog-db/s,
  "run -w x blog-db ls": "an absolute path",
  "run -u a:b:c blog-db ls": "USER or USER:GROUP",
  "run -e =x blog-db ls": "NAME=VALUE",
  "cp a ./b:c": "exactly one",
  "cp a:/b c:/d": "exactly one",
  "cp blog-db: .": "has no path",
  "cp --from yesterday blog-db:/a .": "snapshot ID",
  "cp --from latest a blog-db:/a": "only copies out",
  "cp /no/such blog-db:/a": "no such file",
  "cp blog-db:/a /no/such": "/no does not exist",
})) {
  test(`${line} is refused before any login`, async () => {
    assert.match((await ctl(...line.split(" "))).stderr, message);
    assert.equal(server.commands, []);
  });
}

test("a missing command or a misplaced option is refused before any login", async () => {
  assert.match((await ctl("exec", "blog-db")).stderr, "no command given");
  assert.match((await ctl("exec", "blog-db", "--machine", "m1", "ls")).stderr, "before the unit's name");
  assert.equal(server.commands, []);
});

test("logs with --output is journal, and the abbreviations of older commands keep their meaning", async () => {
  const { stdout } = await ctl("logs", "-o", "short", "--tail", "2", "blog-db");
  assert.is(stdout.trim().split("\n").length, 2);
  assert.is(stdout, (await ctl("journal", "-n", "2", "blog-db")).stdout);
  assert.match((await ctl("lo", "--help")).stdout, "Usage: flotillactl load");
  assert.match((await ctl("ex", "--help")).stdout, "Usage: flotillactl export");
});

test("cp warns if the named directory has the current data, and not the lost writes", async () => {
  const saved = { dataset: "blog-db.service", directory: "/data", rest: "", repositories: [] };
  const directories = [
    { machine: m1, path: "/data", role: "newest", isFound: true },
    { machine: m1, path: "/data.before-1", role: "set-aside", isFound: true },
  ];

  cluster.routes.set("GET /v1/units/blog-db.service/saved-path", () => saved);
  cluster.routes.set("GET /v1/datasets", () => ({ datasets: [{ directories, unchecked: [] }] }));

  const copy = async (from) => (await ctl("cp", "--from", from, "blog-db:/", server.home)).stderr;
  assert.match(await copy("m1:/data"), /has the current data .*--from \S+:\/data.before-1/);
  assert.not.match(await copy("m1:/data.before-1"), "current data");
});

test.run();
