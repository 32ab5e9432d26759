import { test } from "uvu";
import * as assert from "uvu/assert";
import { type ServedCluster, served } from "../../../api/served.ts";
import { buildClient, runClient } from "../../../cli/flotillactl.ts";
import { restorer, saver, unit, unitsOf } from "../decisions/database.ts";

const client = await buildClient();
let cluster: ServedCluster;
let asked: string[];

async function start(...names: string[]): Promise<void> {
  const { service, restore, backup } = unitsOf({});
  const units = JSON.stringify({ [unit]: service, [restorer]: restore, [saver]: backup });
  for (const name of names) await cluster.start(JSON.parse(units.replaceAll(/\bdb\b/g, name)));
}

function list(...args: string[]) {
  asked = [];
  return runClient(client.file, ["data", "list", ...args], { endpoint: `unix://${cluster.socket}` });
}

test.before.each(async () => {
  cluster = await served(["m1"]);
  asked = [];

  Object.assign(cluster.machines.m1.link, {
    markData: async () => "kept",
    listData: async ({ directory }, detail) => {
      asked.push(`${detail} ${directory.split("/").at(-1)}`);
      return [{ kind: "data", path: directory, placementNumber: 2, bytes: 1, modifiedMs: null }];
    },
  });
});

test.after.each(() => cluster.end());
test.after(() => client.remove());

test("the snapshots of a few datasets are measured, and those of many are not", async () => {
  await start("a", "b", "c");
  await list();
  assert.equal(asked, ["list a", "list b", "list c"]);

  await start("d");
  await list();
  assert.equal(asked, ["overview a", "overview b", "overview c", "overview d"]);
});

test("only the named datasets are read, each once and in full", async () => {
  await start("a", "b", "c", "d");
  await list("b", "b.service", "d");
  assert.equal(asked.sort(), ["list b", "list d"]);
  assert.match((await list("a", "none")).stderr, "no listed unit matches none");
  assert.match(
    (await list("[cd]", "--fields=dataset", "--no-legend")).stdout,
    /^(c\.service\n)+(d\.service\n)+$/,
  );
});

test.run();
