import * as assert from "uvu/assert";
import type { ServedCluster } from "../api/served.ts";
import { holdJob } from "./hold-job.ts";
import { workspaceSuite } from "./workspace.ts";

const test = workspaceSuite("commands that meet");
const APP = "app.service";
const text = (version: string) => `[Service]\nExecStart=/bin/app ${version}\n`;
const secretText = `${text("")}[X-Flotilla]\nSecret=key\n`;

async function post({ ask }: ServedCluster, path: string, body: unknown) {
  const answer = await ask("POST", `/v1/${path}`, { body });
  assert.is(answer.status, 200, answer.text);
}

const submission = (...units: object[]) => ({ units, desired: "launched", replace: true });
const withKey = (name: string, key: string) => ({
  name,
  text: secretText,
  files: [{ kind: "file", name: "key", text: key }],
});

async function deploy(cluster: ServedCluster, ...units: object[]) {
  await post(cluster, "units", submission(...units));
  await cluster.pass(10_000);
}

/** Runs the command, and calls `interfere` during the unit's next job. The command must fail before that job ends. */
async function overtake({ cluster, run }, line: string, unit: string, interfere: () => Promise<unknown>) {
  const [output, finish] = await Promise.all([
    run(1, `${line} --timeout=20`),
    holdJob(cluster, unit).then((finish) => interfere().then(() => finish)),
  ]);

  finish();
  return output;
}

const other = submission({ name: APP, text: text("other") });
const desire = (desired: string, name = APP) => ({ names: [name], desired });

for (const [line, path, body, action] of [
  ["apply new", "rollback", { units: [{ name: APP }] }, "replaced"],
  ["apply new", "desired", desire("loaded"), "stopped"],
  ["start --replace new/app", "units", other, "replaced"],
  ["rollback app", "units", other, "replaced"],
  ["restart app", "desired", desire("inactive"), "unloaded"],
  ["restart --rolling app", "desired", desire("loaded"), "stopped"],
  ["restart app", "destroy", { names: [APP] }, "destroyed"],
  ["stop app", "desired", desire("launched"), "started"],
  ["unload app", "desired", desire("loaded"), "loaded"],
  ["destroy app", "units", other, "resubmitted"],
] as const) {
  test(`${line} fails at once if the unit is ${action}`, async (context) => {
    const { cluster, write } = context;
    for (const version of ["1", "2"]) await deploy(cluster, { name: APP, text: text(version) });
    write({ "new/app.service": text("new") });

    const output = await overtake(context, line, APP, () => post(cluster, path, body));
    assert.match(output, `another command has ${action} ${APP}`);
  });
}

for (const name of [APP, "app@1.service"]) {
  test(`a release of ${name} notices that only its secret was replaced`, async (context) => {
    const { cluster, write } = context;
    await deploy(cluster, withKey(name, "old"));
    write({ [`new/${name}`]: secretText, "new/key": "new" });

    const replace = () => post(cluster, "units", submission(withKey(name, "other")));
    assert.match(await overtake(context, "apply new", name, replace), `has replaced ${name}`);
  });
}

test("the same request from two operators succeeds for both", async ({ cluster, write, run }) => {
  await deploy(cluster, withKey(APP, "old"));
  write({ [APP]: secretText, key: "new" });

  await Promise.all([
    run(0, "start --replace app"),
    holdJob(cluster, APP).then((finish) =>
      post(cluster, "units", submission(withKey(APP, "new"))).then(finish),
    ),
  ]);
});

test("apply fails if an earlier stage is undone", async ({ cluster, write, run }) => {
  write({ "new/db.service": text("1"), "new/app.service": `${text("1")}[X-Flotilla]\nAfter=db.service\n` });
  const [output] = await Promise.all([
    run(1, "apply new"),
    holdJob(cluster, APP).then((finish) =>
      post(cluster, "desired", desire("loaded", "db.service")).then(finish),
    ),
  ]);

  assert.match(output, "has stopped db.service");
});

test("a repeated apply waits for the verification that the first has begun", async ({
  cluster,
  write,
  run,
}) => {
  const slow = `${text("new")}[X-Flotilla]\nMinHealthyTime=30min\n`;
  await deploy(cluster, { name: APP, text: text("1") });
  await deploy(cluster, { name: APP, text: slow });
  write({ "new/app.service": slow });

  assert.match(await run(6, "apply new --timeout=1"), "verification of the new revision");
});

test("a repeated apply fails until an unchanged unit has become ready", async ({ cluster, write, run }) => {
  write({ "new/app.service": text("1") });
  const held = holdJob(cluster, APP);
  await run(6, "apply new --timeout=1");
  const finish = await held;

  assert.match(await run(6, "apply new --timeout=1"), APP);

  finish();
  await run(0, "apply new");

  const machine = cluster.machines[cluster.home(APP)];
  machine.become(APP, "activating/start");
  assert.match(await run(6, "apply new --timeout=1"), APP);

  machine.become(APP, "active");
  await run(0, "apply new");
});

test("apply and a repeated unload wait for a stop", async ({ cluster, write, run }) => {
  await deploy(cluster, { name: APP, text: text("1") });
  write({ "new/app.service": text("1"), "new/flotilla.toml": 'submit = ["app.service"]\n' });

  const held = holdJob(cluster, APP);
  assert.match(await run(6, "apply new --timeout=1"), "is not stopped");
  assert.match(await run(6, "unload app --timeout=1"), "is not inactive");

  (await held)();
  await run(0, "unload app");
});

test("scale fails if instances are added meanwhile", async ({ cluster, write, run }) => {
  write({ "app@.service": text("1") });
  const added = submission({ name: "app@2.service", text: text("1") });
  const [output] = await Promise.all([
    run(1, "scale app@ 1"),
    holdJob(cluster, "app@1.service").then((finish) => post(cluster, "units", added).then(finish)),
  ]);

  assert.match(output, "has added app@2.service");
});

test("a repeated scale waits for the instances that the first has destroyed", async ({
  cluster,
  write,
  run,
}) => {
  write({ "app@.service": text("1") });
  await run(0, "scale app@ 2");

  const held = holdJob(cluster, "app@2.service");
  await run(0, "scale --no-block app@ 1");
  assert.match(await run(6, "scale app@ 1 --timeout=1"), "app@2.service");

  (await held)();
  await run(0, "scale app@ 1");
});

for (const line of ["rollout cancel app", "rollback app@1"]) {
  test(`${line} fails if its reversal is cancelled`, async (context) => {
    const { cluster } = context;
    const name = "app@1.service";
    await deploy(cluster, { name, text: text("1") });
    await post(cluster, "rollouts", {
      units: [{ name, text: `${text("2")}[X-Flotilla]\nMinHealthyTime=30min\n` }],
    });
    await cluster.pass(10_000);

    const cancel = () => cluster.ask("DELETE", "/v1/rollouts/app@.service");
    assert.match(await overtake(context, line, name, cancel), "cancelled the rollback of app@.service");
  });
}

test.run();
