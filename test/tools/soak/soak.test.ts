import { test } from "uvu";
import * as assert from "uvu/assert";
import { problem } from "../../../src/api/contract/problem.ts";
import { plannedSteps, receiveAlerts } from "./alerts.ts";
import { administration, planWalk, steps } from "./plan.ts";
import { statesDuring } from "./processes.ts";
import {
  contentReports,
  countOverlaps,
  judgeIdleNotice,
  judgeLoss,
  judgeRequests,
  lastLine,
} from "./rules.ts";
import { isReplicated, MAX_LOSS_S, setups } from "./setup.ts";

const acks = (...seconds: number[]) => seconds.map((second, id) => ({ id, atMs: second * 1000 }));
const restored = (text: string) => [{ kind: "data-restored", message: `from its latest snapshot${text}` }];
const reported = restored(", which lacks the last 2.0 s of writes");
const failover = { kind: "failover" } as const;

test("an event does not excuse a loss without consent", () => {
  assert.is(judgeLoss([], { kind: "none" }, []), undefined);
  assert.match(judgeLoss(acks(1), { kind: "none" }, reported), "without the operator's consent");
});

test("consent does not excuse a loss without an event", () => {
  for (const events of [[], restored(""), restored(", with no data loss")]) {
    assert.match(judgeLoss(acks(1), failover, events), "no event reports");
  }
});

test("a failover may lose writes only up to the limit", () => {
  assert.is(judgeLoss(acks(0, MAX_LOSS_S), failover, reported), undefined);
  assert.match(judgeLoss(acks(0, MAX_LOSS_S + 1), failover, reported), "the limit is");
});

test("a restore may lose only writes from after the start of the backup", () => {
  const consent = { kind: "restore", backupBeganMs: 5_000 } as const;
  assert.is(judgeLoss(acks(6, 600), consent, reported), undefined);
  assert.match(judgeLoss(acks(4, 6), consent, reported), "before the backup");
});

test("sessions overlap only on different machines at the same time", () => {
  const first = { host: "m2", firstAckMs: 0, lastSentMs: 10 };
  assert.is(countOverlaps([first, { host: "m1", firstAckMs: 9, lastSentMs: 20 }]), 1);
  assert.is(countOverlaps([first, { host: "m1", firstAckMs: 11, lastSentMs: 20 }]), 0);
  assert.is(countOverlaps([first, { host: "m2", firstAckMs: 9, lastSentMs: 20 }]), 0);
});

test("a request is delivered at most once, to its own application, and before it is acknowledged", () => {
  const rulesOf = (body, ...deliveries) =>
    judgeRequests([{ application: "web", path: "/1", body }], deliveries).map(({ rule }) => rule);

  assert.equal(rulesOf("{}", "web /1", "shop /2"), []);
  assert.equal(rulesOf(undefined), []);
  assert.equal(rulesOf(undefined, "web /1", "web /1"), ["two_writers"]);
  assert.equal(rulesOf(undefined, "shop /1"), ["false_reports"]);
  assert.equal(rulesOf("{}", "shop /1"), ["false_reports", "lost_acks"]);
  assert.equal(rulesOf(""), ["false_reports", "lost_acks"]);
});

test("each report must show a fault, and blocked commits must be critical", () => {
  const [warning, critical] = [problem("replication-degraded", ""), problem("writes-blocked", "")];
  assert.is(contentReports(0, [], false), "ready exits with status 0 and cluster status reports no problem");
  assert.is(contentReports(0, [critical], true), "ready exits with status 0");
  assert.is(contentReports(1, [warning], true), "cluster status reports no critical problem");
  assert.is(contentReports(1, [warning], false), "");
  assert.is(contentReports(1, undefined, true), "");
});

test("the last line counts each rule", () => {
  const violations = [7, 5].map((count) => ({ rule: "lost_acks" as const, message: "", count }));
  assert.is(lastLine(3, violations), "soak: steps=3 lost_acks=12 stuck=0 false_reports=0 two_writers=0");
});

const plans = Array.from({ length: 1000 }, (_, seed) => planWalk(seed, setups));

test("a seed repeats its walk when the set-up is named", () => {
  for (const [seed, plan] of plans.slice(0, 20).entries()) assert.equal(planWalk(seed, [plan.setup]), plan);
});

test("the seeds reach every set-up and every step", () => {
  assert.is(new Set(plans.map(({ setup }) => setup)).size, setups.length);
  assert.is(new Set(plans.flatMap(({ turns }) => turns.map(({ step }) => step))).size, steps.length);
});

test("about half of the steps on a replica set are the administrator's", () => {
  const turns = plans.filter(({ setup }) => isReplicated(setup)).flatMap(({ turns }) => turns);
  const share = turns.filter(({ step }) => administration.includes(step)).length / turns.length;
  assert.ok(share > 0.45 && share < 0.6, `the share is ${share}`);
});

test("an alert is false unless a fault explains it, and lost writes require one", async () => {
  assert.equal(
    plannedSteps.filter((name) => !steps.some((step) => step.name === name)),
    [],
  );

  const alerts = await receiveAlerts("127.0.0.1", () => {});

  const post = (kind, ms, fields) =>
    fetch(alerts.url, {
      method: "POST",
      body: JSON.stringify({ notifications: [{ id: ms, kind, at: new Date(ms), message: ms, ...fields }] }),
    });

  try {
    alerts.excuse(100_000, 200_000);
    alerts.expectLoss(100_000);
    for (const ms of [50_000, 150_000, 400_000]) await post("backup-failed", ms);

    assert.equal(
      alerts.falseAlerts().map((line) => line.split(": ")[1]),
      ["50000", "400000"],
    );

    const confirmation = { message: "db.service lost changes to 1 file", incident: { isOver: true } };
    await post("data-loss", 205_000, confirmation);
    assert.match(alerts.missing(), "no data-loss");

    await post("data-loss", 210_000);
    assert.is(alerts.missing(), undefined);
  } finally {
    alerts.close();
  }
});

test("a notice of loss is false if it remains for the failover of idle data", () => {
  const notices = [
    problem("writes-lost", "may have lost writes", {
      unit: "blog.service",
      since: new Date(2_000).toISOString(),
    }),
  ];
  assert.match(judgeIdleNotice(notices, "blog.service", 1_000), "remains for unchanged data");
  assert.is(judgeIdleNotice(notices, "blog.service", 3_000), undefined);
  assert.is(judgeIdleNotice(notices, "wiki.service", 1_000), undefined);
});

test("each alert must be resolved after it has fired, and each failover must end", async () => {
  const alerts = await receiveAlerts("127.0.0.1", () => {});
  let id = 0;

  const openAfter = async (kind, status, subject) => {
    const incident = { id: subject, isOver: status === "resolved" };
    const notifications = [{ id: ++id, kind, status, subject, message: subject, incident }];
    await fetch(alerts.url, { method: "POST", body: JSON.stringify({ notifications }) });
    return alerts.unresolved([]).map((line) => line.split(": ")[1]);
  };

  try {
    assert.equal(await openAfter("no-quorum", "firing", "m1"), ["m1"]);
    assert.equal(alerts.unresolved([problem("no-quorum", "")]), []);
    assert.equal(await openAfter("no-quorum", "resolved", "m2"), ["m1"]);
    assert.equal(await openAfter("no-quorum", "resolved", "m1"), []);
    assert.equal(await openAfter("no-quorum", "firing", "m1"), ["m1"]);

    alerts.abandon();
    assert.equal(await openAfter("failover", "occurred", "db"), ["db"]);
    assert.equal(await openAfter("recovered", "resolved", "db"), []);
  } finally {
    alerts.close();
  }
});

test("only the processes that ran during a command can keep its promise", () => {
  const log = "10 a m1 old\n20 a m1\n30 a m2 first\n40 a m2\n50 a m2 second\n";
  const states = statesDuring(log, { fromMs: 35, untilMs: 45 });
  assert.equal(
    states.map((running) => running.map(({ version }) => version)),
    [["first"], []],
  );
});

test.run();
