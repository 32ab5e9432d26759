// What systemd has started for a unit, while that unit moves, stops, fails over and is started again.

import { mkdirSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { unitFilePath } from "../../../src/core/lease/paths.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene, startOf } from "../fixtures/scene.ts";

const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 10000\n");
const { rig, expect, write, whereActive, home, onAll } = scene;

const GLOBAL = "[X-Fleet]\nGlobal=true";
const needs = (units: string): string => `Requires=${units}\nAfter=${units}`;

const daemon = (name: string, unit = "", more = ""): string =>
  write(`${name}.service`, "[Unit]", unit, "[Service]\nExecStart=/bin/sleep infinity", more);

const job = (name: string, script: string, unit = "", more = ""): string =>
  write(`${name}.service`, "[Unit]", unit, `[Service]\nType=oneshot\nExecStart=/bin/sh -c '${script}'`, more);

const untilActiveOn = (unit: string, machines: readonly string[]): Promise<void> =>
  waitUntil(
    40_000,
    `${unit} runs on [${machines}]`,
    async () => `${await whereActive(unit)}` === `${machines}`,
  );

function directory(name: string): string {
  mkdirSync(`${rig.directory}/units/${name}`);
  return `${rig.directory}/units/${name}`;
}

test("an application that a setup job starts still runs after a move", async () => {
  const site = directory("site");
  daemon("site/site", "OnFailure=page.service");
  daemon("site/page", "", "[X-Fleet]\nMachineOf=site.service");
  job("site/setup", "true", "OnSuccess=site.service", "[X-Fleet]\nMachineOf=site.service");

  await expect("apply", site);
  await expect("move", "site");
  assert.equal(await whereActive("site.service"), [(await home("site.service")).name]);
  assert.equal(await whereActive("page.service"), []);
});

test("apply fails if a changed migration keeps its application down, and the next one repairs it", async () => {
  const blog = directory("blog");
  daemon("blog/blog", needs("schema.service"));
  job("blog/schema", "true");
  await expect("apply", blog);

  job("blog/schema", "sleep 1; exit 1");
  const { stderr } = await scene.refused("apply", blog);
  assert.match(stderr, /release of schema.service[\s\S]*unit blog.service failed/);

  for (const script of ["sleep 3", "sleep 4"]) {
    job("blog/schema", script);
    await expect("apply", blog);
    assert.is((await whereActive("blog.service")).length, 1);
  }
});

test("stop names what it leaves, and an old client's stop and destroy leave nothing", async () => {
  await expect("load", daemon("server"));
  await expect("start", daemon("blue", needs("server.service")));
  await scene.client().call("POST /v1/desired", { body: { names: ["blue.service"], desired: "loaded" } });
  await untilActiveOn("server.service", []);

  await expect("start", "blue");
  assert.match((await scene.ctl(["stop", "blue"])).stderr, "run flotillactl stop server.service");
  assert.is((await whereActive("server.service")).length, 1);

  await expect("destroy", "blue");
  assert.equal(await whereActive("server.service"), []);
});

test("a second start repeats neither a finished job nor its own failure", async () => {
  const cache = daemon(
    "cache",
    "",
    "ExecStartPre=/bin/sh -c 'echo cache >>/run/starts; test ! -e /run/broken'",
  );
  await expect("submit", job("seed", "echo seed >>/run/starts"), cache);
  await expect("start", daemon("app", needs("seed.service cache.service")));
  await expect("start", "app");

  const machine = await home("app.service");
  const before = await startOf(machine, "app.service");
  await machine.exec("sh", "-c", "touch /run/broken; systemctl kill --signal=KILL cache");

  assert.match((await scene.refused("start", "app")).stderr, "cache.service did not start");
  assert.equal((await scene.unit("app.service"))?.reasons, []);

  await machine.exec("rm", "/run/broken");
  await expect("start", "app");
  assert.is(await machine.exec("sort", "/run/starts"), "cache\ncache\ncache\nseed\n");
  assert.is(await startOf(machine, "app.service"), before);
});

test("a required job that has failed runs once for each start", async () => {
  await expect("submit", job("once", "echo run >>/run/once; mkdir /run/seeded"));
  await expect("start", daemon("forum", needs("once.service")));

  const machine = await home("forum.service");
  await machine.exec("sh", "-c", "! systemctl start once");

  assert.match((await scene.refused("start", "forum")).stderr, "once.service did not start");
  assert.equal((await scene.unit("forum.service"))?.reasons, []);
  assert.is(await machine.exec("cat", "/run/once"), "run\n".repeat(3));
});

for (const [name, options] of Object.entries({
  plain: "",
  fenced: "[X-Flotilla]\nExclusive=yes",
  agent: GLOBAL,
})) {
  test(`the missing file of ${name}.service is restored`, async () => {
    const [unit, folder] = [`${name}.service`, directory(name)];
    const file = daemon(`${name}/${name}`, "", options);
    await expect("apply", folder);

    const hosts = await whereActive(unit);
    const machine = rig.machines.find((one) => one.name === hosts[0])!;

    for (const command of [
      ["start", "--replace", file],
      ["restart", unit],
      ["apply", "--repair", folder],
    ]) {
      await machine.exec(
        "sh",
        "-c",
        `systemctl stop ${unit}; rm ${unitFilePath(unit)}; systemctl daemon-reload`,
      );
      await expect(...command, "--timeout=20");
      assert.equal(await whereActive(unit), hosts, command.join(" "));
    }
  });
}

test("a unit that fails while it is destroyed does not stay failed", async () => {
  await expect("start", daemon("clumsy", "", `ExecStop=/bin/false\n${GLOBAL}`));
  await expect("destroy", "clumsy");

  assert.not.match(await onAll("systemctl --failed"), "clumsy");
});

test("a global address follows its user in a move, and leaves a former leader that returns", async () => {
  const more = `RemainAfterExit=yes\nExecStop=/bin/ip address del 192.0.2.77/32 dev lo\n${GLOBAL}`;
  const countHolders = async () => (await onAll("ip address")).split("192.0.2.77").length - 1;

  await expect("load", job("address", "ip address add 192.0.2.77/32 dev lo", "", more));
  await expect("start", daemon("shop", needs("address.service")));
  await expect("move", "shop");
  assert.is(await countHolders(), 1);

  const leader = await scene.leader();
  if ((await home("shop.service")) !== leader) await expect("move", "shop", leader.name);

  leader.partition();
  await waitUntil(90_000, "the shop has failed over", async () => (await countHolders()) === 2);

  leader.heal();
  await waitUntil(60_000, "one machine has the address", async () => (await countHolders()) === 1);
  await untilActiveOn("address.service", [(await home("shop.service")).name]);
});

test.run();
