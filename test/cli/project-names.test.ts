import { test } from "uvu";
import * as assert from "uvu/assert";
import { wholeProgram } from "../../src/cli/command.ts";
import { chooseTarget } from "../../src/cli/commands/ssh.ts";
import { buildClient, runClient } from "./flotillactl.ts";
import { crash, m1, startProjects } from "./projects.ts";

const client = await buildClient();
let cluster: Awaited<ReturnType<typeof startProjects>>;

test.before.each(async () => {
  cluster = await startProjects();
});

test.after.each(() => cluster.stop());
test.after(() => client.remove());
const ctl = (line: string) => runClient(client.file, line.split(" "), { endpoint: cluster.endpoint });

/** Command lines whose output must name every container of `shop`, and nothing of the project `shop-two`. */
const forAllContainers = {
  start: "--no-block shop",
  stop: "--no-block shop",
  restart: "--no-block shop",
  load: "--no-block shop",
  unload: "--no-block shop",
  destroy: "--no-block shop",
  status: "shop",
  journal: "shop",
  logs: "shop",
  ps: "shop",
  why: "shop",
  cat: "shop",
  history: "--json shop",
  events: "--unit shop",
  ready: "--json --unit shop",
  "list-units": "shop",
  "list-unit-files": "shop",
  "rollout status": "--json shop",
};

for (const [command, rest] of Object.entries(forAllContainers)) {
  test(`${command} takes a project's name for all its containers`, async () => {
    if (command === "load") await ctl("unload shop");
    const { stdout, stderr } = await ctl(`${command} ${rest}`);
    for (const name of ["shop-db", "shop-web@1"]) assert.match(stdout, name, stdout + stderr);
    assert.not.match(stdout, "shop-two");
  });
}

/** The project's own unit holds its data and its place, so these commands send that unit's name. */
const forOwnUnit = {
  move: "--no-block shop",
  "backup run": "shop",
  "backup init": "shop",
  "backup list": "shop",
  "backup verify": "shop",
  "backup restore": "--yes shop",
  rollback: "--data shop",
  "data accept-loss": "shop",
  "data import": "shop",
  "data forget": "shop",
  "data delete": "shop",
};

for (const [command, rest] of Object.entries(forOwnUnit)) {
  test(`${command} takes a project's name for its group and data`, async () => {
    const { stderr } = await ctl(`${command} ${rest}`);
    const changes = cluster.calls.filter((call) => /^(POST|GET \/v1\/datasets)/.test(call));
    assert.match(changes.join("\n"), "shop.service", stderr);
  });
}

test("rollout cancel ends every rollout of the project", async () => {
  const rollouts = ["shop-web@.service", "shop-db.service", "shop-two-app.service"].map((name) => {
    cluster.routes.set(`DELETE /v1/rollouts/${encodeURIComponent(name)}`, () => ({}));
    return { name, units: [], status: "updating" };
  });
  cluster.routes.set("GET /v1/rollouts", () => ({ rollouts }));

  const { stdout, stderr } = await ctl("rollout cancel --no-block shop");
  assert.equal(stdout.match(/shop\S+/g), ["shop-web@.service", "shop-db.service"], stderr);
});

test("data list shows the project's dataset", async () => {
  const datasets = ["shop", "shop-two"].map((name) => ({
    name: `${name}.service`,
    directories: [{ machine: m1 }],
  }));
  cluster.routes.set("GET /v1/datasets", () => ({ datasets }));
  assert.equal((await ctl("data list --json shop")).stdout.match(/shop[\w.-]*/g), ["shop.service"]);
});

test("ssh goes to the project's machine", () => {
  assert.is(chooseTarget({ either: "shop" }, cluster.machines, [...cluster.units.values()]).id, m1.id);
});

const forOneContainer = { exec: "shop true", run: "shop true", cp: "shop:/file .", forward: "shop 0:80" };

for (const [command, rest] of Object.entries(forOneContainer)) {
  test(`${command} takes a project's name for its only container`, async () => {
    assert.match(
      (await ctl(`${command} ${rest}`)).stderr,
      "specify one of shop-db, shop-migrate, shop-web@1",
    );

    await ctl("unload shop-two");
    assert.match((await ctl(`${command} ${rest.replace("shop", "shop-two")}`)).stderr, "shop-two-app");
  });
}

/** These concern files, templates, replica sets and handwritten backup units. */
const notForProjects = { submit: "shop", scale: "shop 2", switchover: "shop", "backup upgrade": "shop" };

for (const [command, rest] of Object.entries(notForProjects)) {
  test(`${command} leaves a project as it is`, async () => {
    const before = JSON.stringify([...cluster.units]);
    await ctl(`${command} ${rest}`);
    assert.is(JSON.stringify([...cluster.units]), before);
  });
}

test("every command that takes a unit is covered", async () => {
  const walk = (command, path) => [
    ...([...command.registeredArguments, ...command.options].some((one) => one.name() === "unit")
      ? [path.join(" ")]
      : []),
    ...command.commands.flatMap((child) => walk(child, [...path, child.name()])),
  ];

  const covered = [
    ...Object.keys({ ...forAllContainers, ...forOwnUnit, ...forOneContainer, ...notForProjects }),
    ...["rollout cancel", "data list", "ssh"],
  ];
  assert.equal(
    walk(await wholeProgram(), []).filter((name) => !covered.includes(name)),
    [],
  );
});

test("status fails for a container that is between two crashes, but not for a completed job", async () => {
  assert.is((await ctl("status shop")).exitCode, 0);
  crash(cluster, "shop-db.service");
  assert.is((await ctl("status shop")).exitCode, 3);
});

test("with its suffix, the name selects only the project's own unit for display", async () => {
  for (const command of ["list-units", "cat", "status", "journal"]) {
    const { stdout, exitCode } = await ctl(`${command} shop.service`);
    assert.is(exitCode, 0);
    assert.not.match(stdout, "shop-db");
  }
});

test("a container that the user has unloaded does not fail a command for its project", async () => {
  await ctl("unload shop-db");
  for (const line of ["journal shop", "restart --no-block shop"]) {
    const { stdout, exitCode } = await ctl(line);
    assert.is(exitCode, 0);
    assert.not.match(stdout, "shop-db");
  }
});

test("a project's equal rows are printed once, unless a column names the unit", async () => {
  const rows = async (line: string) => (await ctl(`${line} --no-legend`)).stdout.trimEnd().split("\n");
  assert.equal(await rows("list-units shop-two --fields active"), ["active"]);
  assert.equal(await rows("list-units shop --fields active"), ["active", "inactive"]);
  assert.equal(await rows("list-unit-files shop-two plain --fields machine-name"), ["m1", "m1"]);
  assert.equal(await rows("list-units shop-two shop-two-app --fields active"), ["active", "active"]);
  assert.equal(await rows("list-units shop-two --fields unit"), ["shop-two.service", "shop-two-app.service"]);

  const stays = [{ machine: m1 }, { machine: m1 }];
  for (const unit of ["shop-two.service", "shop-two-app.service"]) {
    cluster.routes.set(`GET /v1/units/${unit}/history`, () => ({ unit, stays }));
  }

  assert.equal(await rows("history shop-two --fields machine-name"), ["m1", "m1"]);
});

test("a project's own unit comes first in JSON", async () => {
  for (const command of ["list-units", "list-unit-files", "history"]) {
    assert.is(JSON.parse((await ctl(`${command} shop --json`)).stdout)[0].unit, "shop.service");
  }
});

test.run();
