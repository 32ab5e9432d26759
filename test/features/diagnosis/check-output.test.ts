import { chmodSync } from "node:fs";
import * as assert from "uvu/assert";
import { reportCheck } from "../../../src/features/diagnosis/scripts/check-report.ts";
import { workspaceSuite } from "../../cli/workspace.ts";
import { localLogin } from "../../core/machine/ssh/local-login.ts";

const test = workspaceSuite("the output of a failing health check");
const COMMAND = "no-such-curl -f http://localhost/";

const service = (check: string) =>
  `[Service]\nExecStart=/bin/web ${check}\n[X-Flotilla]\nHealthCheck=exec:${check}\nHealthStartPeriod=1h\nHealthTimeout=1min\n`;

const run = (command: string, more = {}, env = {}) =>
  reportCheck(localLogin({ env }), { command, limitMs: 60_000, hasSecret: false, ...more });

test.before.each(({ cluster }) => {
  cluster.machineRequests.reportCheck = (_machine, check) => reportCheck(localLogin(), check);
  for (const { sick } of Object.values(cluster.machines)) sick.set(COMMAND, { kind: "bad", reason: "127" });
});

const explanation =
  /health check of web.* no-such-curl -f http:\/\/localhost\/: exit status 127\n.*not found/;

test("apply and why show the command and its error", async ({ write, run }) => {
  write({ "site/web.service": service(COMMAND) });
  assert.match(await run(6, "apply site --timeout 15"), explanation);
  assert.match(await run(0, "why web"), explanation);
});

test("a rollout shows them too", async ({ write, run }) => {
  write({ "app/web@.service": service("true"), "app/flotilla.toml": 'start = ["web@{1..2}.service"]\n' });
  await run(0, "apply app");
  assert.not.match(await run(0, "why web@1"), "health check");

  write({ "app/web@.service": service(COMMAND) });
  assert.match(await run(6, "apply app --timeout 15"), explanation);
});

test("the output and the time of a check are limited", async () => {
  assert.is(await run("echo fine"), null);
  const { reason, output } = await run("seq 100000; printf last >&2; exit 3");
  assert.equal([reason, output.length, output.at(-1)], ["exit status 3", 10, "last"]);
  assert.is((await run("sleep 600", { limitMs: 1000 })).reason, "no result within 1 s");
});

test("the variables that a check passes to a container are masked, as in a diff", async () => {
  assert.is((await run("false exec -e PGPASSWORD=hunter2 db")).command, "false exec -e PGPASSWORD=*** db");
});

test("a container's own command runs, and its secret arguments are not shown", async ({ write, place }) => {
  write({ podman: '#!/bin/sh\ncase $* in *inspect*) echo "$TEST" ;; *) shift 4 && "$@" ;; esac\n' });
  chmodSync(place("podman"), 0o755);

  const inContainer = (words, more) =>
    run("podman healthcheck run web", more, {
      PATH: `${place(".")}:${process.env.PATH}`,
      TEST: JSON.stringify(words),
    });

  assert.equal(await inContainer(["CMD-SHELL", "echo down; exit 2"]), {
    command: "echo down; exit 2",
    reason: "exit status 2",
    output: ["down"],
  });
  assert.is((await inContainer(["CMD", "false", "-p", "hunter2"], { hasSecret: true })).command, "false ...");
  assert.is((await inContainer(["CMD-SHELL", "PASSWORD=hunter2 false"], { hasSecret: true })).command, "...");
});

test.run();
