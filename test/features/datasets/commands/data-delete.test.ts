import { test } from "uvu";
import * as assert from "uvu/assert";
import { imagePath, parseSurvey } from "../../../../src/features/sync-volumes/scripts.ts";
import { type ServedCluster, served } from "../../../api/served.ts";
import { buildClient, runClient } from "../../../cli/flotillactl.ts";
import { mirrored } from "../../sync-volumes/volume.ts";
import { restorer, saver, unit, unitsOf } from "../decisions/database.ts";

const [NEWEST, ASIDE] = ["/var/lib/db", "/var/lib/db.before-1"];
const client = await buildClient();
let cluster: ServedCluster;
let deleted: string[];

test.before.each(async () => {
  cluster = await served(["m1"]);
  deleted = [];

  Object.assign(cluster.machines.m1.link, {
    markData: async () => "kept",
    listData: async () => [
      { kind: "data", path: NEWEST, placementNumber: 2, bytes: 1, modifiedMs: null },
      { kind: "set-aside", path: ASIDE, placementNumber: 1, bytes: 1, modifiedMs: null },
    ],
    deleteData: async (_, { path }) => void deleted.push(path),
  });

  const { service, restore, backup } = unitsOf({});
  await cluster.start({ [unit]: service, [restorer]: restore, [saver]: backup });
});

test.after.each(() => cluster.end());
test.after(() => client.remove());

const deleteByCommand = (...args) =>
  runClient(client.file, ["data", "delete", "--yes", "db", "m1", ...args], {
    endpoint: `unix://${cluster.socket}`,
  });

/** Returns the error's code, if the request is refused. */
async function deleteByApi(path) {
  const body = { machine: "m1", path };
  const { json } = await cluster.ask("POST", `/v1/datasets/${unit}/delete-directory`, { body });
  return json.error?.code;
}

test("a dry run deletes nothing, even with --yes", async () => {
  const { stdout, stderr } = await deleteByCommand(ASIDE, "--dry-run");
  assert.equal(deleted, []);
  assert.match(stdout, ASIDE, stderr);
});

test("of a running service, only a set-aside directory can be deleted", async () => {
  const codes = await Promise.all([NEWEST, "/srv/other", ASIDE].map(deleteByApi));
  assert.equal(deleted, [ASIDE]);
  assert.equal(codes, ["dataset-in-use", "directory-not-found", undefined]);
});

test("the newest data of a destroyed service can be deleted", async () => {
  await Promise.all([cluster.requests.destroy([unit, saver, restorer], "destroy"), cluster.pass(5_000)]);
  const { stderr } = await deleteByCommand(NEWEST);
  assert.equal(deleted, [NEWEST], stderr);
});

test("a set-aside image of a synchronous volume can be deleted", async () => {
  cluster.replica.state.syncVolumes.set(unit, mirrored);
  const copy = { name: unit, machine: "m1", id: "3", bytes: 1 };
  Object.assign(cluster.leader.syncVolumes, {
    surveyAll: async () => {},
    surveyOf: () => ({ ...parseSurvey("m1", ""), copies: [copy] }),
    deleteCopy: async ({ id }) => void deleted.push(id),
  });

  const code = await deleteByApi(imagePath(copy));
  assert.equal(deleted, [copy.id], code);
});

test.run();
