import { test } from "uvu";
import * as assert from "uvu/assert";
import type { CheckResult } from "../../../../src/features/health/scripts.ts";
import { leading } from "../../../core/leader/leading.ts";

const text = "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nRole=master redis:6379\n";
const isReplica: CheckResult = { kind: "bad", reason: "it is replica" };

const units = {
  "redis@1.service": `${text}MaxPerMachine=1\n`,
  "redis@2.service": `${text}MaxPerMachine=1\n`,
};

async function group() {
  const cluster = await leading("m1", "m2");
  await cluster.start(units);

  const { leader, home, machines } = cluster;
  const of = (number: number) => leader.roles.of(`redis@${number}.service`, "master");

  const says = (number: number, result: CheckResult) =>
    machines[home(`redis@${number}.service`) ?? ""]?.sick.set("6379", result);

  return { ...cluster, of, says };
}

test("who has the role is asked again and again, and known soon", async () => {
  const { of, says, pass } = await group();
  says(2, isReplica);
  await pass(1_000);
  assert.type(of(1), "object");
  assert.is(of(2), undefined);

  says(1, isReplica);
  says(2, { kind: "good" });
  await pass(600);
  assert.is(of(1), undefined);
  assert.type(of(2), "object");
});

test("who does not answer is unknown after a while, and has it since when it got it once it answers again", async () => {
  const { of, says, pass } = await group();
  await pass(1_000);

  const before = of(1);
  says(1, { kind: "bad", reason: "no response within 1 s", isSilent: true });
  await pass(1_000);
  assert.equal(of(1), before);

  await pass(2_000);
  assert.is(of(1), "unknown");

  says(1, { kind: "good" });
  await pass(600);
  assert.equal(of(1), before);

  says(1, { kind: "unable", reason: "the connection broke" });
  await pass(3_000);
  assert.is(of(1), "unknown");
});

test("a unit that does not run has no role, and one without Role= neither", async () => {
  const { of, pass, requests, leader, start } = await group();
  await pass(1_000);
  await requests.desire(["redis@1.service"], "loaded", "stop");
  await pass(1_000);
  assert.is(of(1), undefined);

  await start({ "web.service": "[Service]\nExecStart=/bin/x\n" });
  assert.is(leader.roles.of("web.service", "master"), undefined);
  assert.is(leader.roles.of("redis@2.service", "replica"), undefined);
});

test.run();
