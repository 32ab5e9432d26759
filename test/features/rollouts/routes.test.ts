import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  type RevisionsAnswer,
  revisionsAnswer,
  rollbackAnswer,
} from "../../../src/features/rollouts/routes/hooks.ts";
import { served } from "../../api/served.ts";

const name = "a.service";
const text = "[Service]\nExecStart=/bin/true\nEnvironment=PIN=4711\n[X-Flotilla]\nSecret=key\nFile=conf\n";

test("revisions are shown without secrets, but with whether these differ; a rollback says the new number", async () => {
  const cluster = await served(["m1"]);

  const give = async (key: string, conf: string) => {
    const files = Object.entries({ key, conf }).map(([file, contents]) => ({
      kind: "file",
      name: file,
      text: contents,
    }));

    const body = { units: [{ name, text, files }], desired: "launched", replace: true };
    assert.is((await cluster.ask("POST", "/v1/units", { body })).status, 200);
    await cluster.pass(2000);
  };

  await give("hunter2", "1");
  await give("hunter3", "1");
  await give("hunter3", "2");

  const path = `/v1/units/${name}/revisions`;
  const read = await cluster.ask("GET", `${path}?text=1`);
  assert.not.match(read.text, "hunter");

  const { revisions, previous }: RevisionsAnswer = revisionsAnswer.parse(read.json);
  assert.is(previous, 2);

  const shown = revisions.map(({ number, status, files }) => [
    number,
    status,
    ...(files ?? []).map((file) => file.sameAs ?? file.text),
  ]);
  assert.equal(shown, [
    [1, "former", "1", 1],
    [2, "former", "1", 2],
    [3, "current", "2", 2],
  ]);
  assert.not.match((await cluster.ask("GET", path)).text, "ExecStart");

  // What becomes a secret is hidden in former revisions, too.
  const files = [
    { kind: "file", name: "key", text: "hunter3" },
    { kind: "file", name: "conf", text: "2" },
  ];

  const units = [{ name, text: text.replace("File=", "Secret="), files }];
  await cluster.ask("POST", "/v1/units", { body: { units, desired: "launched", replace: true } });

  const { json: after } = await cluster.ask("GET", `${path}?text=1`);
  const conf = revisionsAnswer
    .parse(after)
    .revisions.map(({ files }) => files?.find((file) => file.name === "conf"));
  assert.equal(
    conf.map((file) => [file?.text, file?.sameAs]),
    [1, 1, 3, 3].map((number) => [undefined, number]),
  );

  const back = await cluster.ask("POST", "/v1/rollback", { body: { units: [{ name, to: 1 }] } });
  const { filesVersion } = cluster.replica.state.units.get(name);
  assert.equal(rollbackAnswer.parse(back.json).units, [{ name, number: 5, filesVersion }]);

  const { json, status } = await cluster.ask("POST", "/v1/rollback", { body: { units: [{ name, to: 1 }] } });
  assert.equal([status, json.error.code], [404, "revision-not-found"]);
  assert.is((await cluster.ask("GET", "/v1/units/b.service/revisions")).status, 404);
  await cluster.end();
});

test.run();
