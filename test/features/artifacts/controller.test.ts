import { test } from "uvu";
import * as assert from "uvu/assert";
import { createArtifacts } from "../../../src/features/artifacts/controller/hooks.ts";
import { createArtifactUses } from "../../../src/features/artifacts/controller/uses.ts";
import { checksumFile } from "../../../src/features/artifacts/options.ts";
import { deliverArtifacts } from "../../../src/features/artifacts/requests.ts";
import { leading } from "../../core/leader/leading.ts";

test("a listing that began before an upload ended does not ask for the file again", async () => {
  const { leader, pass } = await leading("m1");
  const hash = "a".repeat(64);
  const answers = [];
  const store = { list: () => new Promise((resolve) => answers.push(resolve)) };
  const artifacts = createArtifacts({ ...leader, voters: () => [], artifactStore: () => store }, () => {});

  try {
    const unit = { name: "a.service", fleet: { metadata: [] } };
    artifacts.uses.reserve(hash, [{ unit, artifact: { hash, name: "app" } }]);
    artifacts.look(["m1"], "machines");
    await pass(100);
    artifacts.retry(hash, "m1");
    answers[0](new Map());
    await pass(1000);
    assert.not(artifacts.facts().artifactsByMachine.has("m1"));

    answers[1](new Map([[hash, { size: 1, names: ["app"] }]]));
    await pass(100);
    assert.is(artifacts.facts().artifactsByMachine.get("m1").get(hash).size, 1);
  } finally {
    artifacts.end();
    leader.end();
  }
});

test("an upload waits for a leader that is reconnecting to all machines", async () => {
  const { leader, pass } = await leading("m1");
  const controller = { phase: "away" };
  const store = { list: async () => new Map() };
  const artifacts = createArtifacts({ ...leader, voters: () => [], artifactStore: () => store }, () => {});

  try {
    const text = "[Service]\nExecStart=/bin/true\n[X-Flotilla]\nArtifact=app\n";
    const files = [{ kind: "file", name: checksumFile, text: "a".repeat(64) }];
    const stalled = { ...leader, artifacts, controllers: new Map([["m1", controller]]) };

    const target = deliverArtifacts(stalled, [{ name: "a.service", text, files }], 1_000).then(
      ([one]) => one.uploadTo,
      String,
    );

    await pass(3_000);
    controller.phase = "ready";
    await pass(3_000);
    assert.is(await target, "m1");
  } finally {
    artifacts.end();
    leader.end();
  }
});

test("a destroyed unit's artifact stays while an apply may restore the unit", async () => {
  const { leader } = await leading("m1");
  const hash = "a".repeat(64);
  const text = "[Service]\nExecStart=/bin/true\n[X-Flotilla]\nArtifact=app\n";
  const files = [{ kind: "file", name: checksumFile, text: hash }];
  const uses = createArtifactUses(leader);

  leader.end();
  leader.view.state.applies.set("id", { kept: [{ name: "a.service", text, files }] });
  uses.update("a.service");
  assert.ok(uses.isInUse(hash));

  leader.view.state.applies.clear();
  uses.update("a.service");
  assert.equal(uses.unusedAmong([hash]), [hash]);
});

test.run();
