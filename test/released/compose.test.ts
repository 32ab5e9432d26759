import { readFileSync, writeFileSync } from "node:fs";
import { gunzipSync, gzipSync } from "node:zlib";
import * as assert from "uvu/assert";
import { proposeRequest } from "../../src/core/leader/requests/requests.ts";
import { submitUnits } from "../../src/core/leader/requests/submit.ts";
import { runClient } from "../cli/flotillactl.ts";
import { workspaceSuite } from "../cli/workspace.ts";
import { fakeRegistry } from "../features/apply/commands/registry.ts";
import { writeRecordedProject } from "./compose-project.ts";
import { releases, releasesWith } from "./release.ts";

const RECORDING = "compose-units.json.gz";
const test = workspaceSuite("Compose projects of earlier releases");

test.before.each(({ cluster, place }) => {
  fakeRegistry(cluster);
  writeRecordedProject(place);

  for (const { link } of Object.values(cluster.machines)) {
    link.lookAhead = async (_mounts, _units, questions = []) => ({
      answers: new Map(questions.map((question) => [question, "found"])),
    });
  }
});

for (const { version, path } of releasesWith(RECORDING)) {
  test(`apply changes no definition that ${version} has submitted`, async ({ cluster, run, write }) => {
    const units = JSON.parse(gunzipSync(readFileSync(path(RECORDING))).toString());

    // The API would ask for the images and archives.
    await submitUnits(cluster.leader, units, { desired: undefined, replace: false }, (command) =>
      proposeRequest(cluster.leader, command, "recorded"),
    );

    write({ "shop/auth.json": '{"auths":{"example.test":{"auth":"renewed"}}}' });

    // The units are only submitted, so the plan is to start them.
    const plan = await run(7, "apply shop --prune --dry-run");
    assert.ok(/^\d+ with a state change, \d+ unchanged$/m.test(plan), plan);
  });
}

const [version, client] = process.argv.slice(2);
const unrecorded = releases.find((release) => release.version === version);

if (unrecorded) {
  test.only(`record the units of ${version}`, async ({ cluster, place }) => {
    const route = cluster.routes.find(({ method, path }) => `${method} ${path}` === "POST /v1/dry-run");
    const { handle } = route;
    route.handle = (call) => {
      writeFileSync(unrecorded.path(RECORDING), gzipSync(JSON.stringify(call.body.units)));
      return handle(call);
    };

    const endpoint = `unix://${cluster.socket}`;
    const { exitCode, stderr } = await runClient(client, ["apply", place("shop"), "--dry-run"], { endpoint });
    assert.is(exitCode, 7, stderr);
  });
}

test.run();
