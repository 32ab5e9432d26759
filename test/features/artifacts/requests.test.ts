import { test } from "uvu";
import * as assert from "uvu/assert";
import { deliverArtifacts, hooks } from "../../../src/features/artifacts/requests.ts";
import { leading } from "../../core/leader/leading.ts";

const hash = "a".repeat(64);

const given = [
  {
    name: "a.service",
    text: `[Service]\nExecStart=/bin/x\n[X-Flotilla]\nArtifact=app.tar.gz sha256:${hash}\n`,
  },
];

/** A cluster whose only machine stores nothing. */
async function open() {
  const cluster = await leading("m1");
  const { artifacts } = cluster.leader;
  const facts = () => ({ ...artifacts.facts(), artifactsByMachine: new Map([["m1", new Map()]]) });
  return { ...cluster, leader: { ...cluster.leader, artifacts: { ...artifacts, facts, look: () => {} } } };
}

test("a delivery waits while the leader reconnects to all machines, but not for ever", async () => {
  for (const isBack of [true, false]) {
    const { leader, pass, cutOff } = await open();
    await pass(180_000);

    const reconnect = cutOff("m1");
    await pass(100);

    const result = deliverArtifacts(leader, given, 1_000).then(([first]) => `to ${first!.uploadTo}`, String);
    await pass(2_000);
    if (isBack) reconnect();
    await pass(20_000);
    assert.match(await result, isBack ? "to m1" : "no machine is available");
  }
});

test("a change of leader does not end a delivery", async () => {
  const { leader, pass, cutOff, consensus } = await open();
  cutOff("m1");
  await pass(100);

  const deliver = async () => {
    const result = deliverArtifacts(leader, given, 1_000).catch(({ code }) => code);
    await pass(20_000);
    return result;
  };

  assert.equal(await deliver(), [{ hash, uploadTo: null, pending: ["m1"] }]);
  consensus.confirmLeadership = async () => ({ term: 3 });
  assert.is(await deliver(), "leadership-lost");
});

test("an artifact that is not stored is called by its name", async () => {
  const { leader } = await open();
  assert.match(
    await hooks.beforeSubmit!(leader, given).then(String, String),
    /artifact app.* of a.service is not stored/,
  );
});

test.run();
