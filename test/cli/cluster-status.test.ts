import { test } from "uvu";
import * as assert from "uvu/assert";
import type { UnitView } from "../../src/api/contract/unit.ts";
import { formatStatus, statusOf } from "../../src/cli/commands/cluster.ts";
import { machines } from "./fake-cluster.ts";

const member = (id: string, role: string, status: "up" | "down") => ({
  ...{ id, role, status, address: `${id}:7400`, isVoter: true, lag: 0 },
  ...{ version: "0.1.0", format: 2, certificateEnds: null },
});

const unit = (name: string, active: string, more: Partial<UnitView> = {}) =>
  ({
    ...{
      name,
      desired: "launched",
      isTemplate: false,
      isGlobal: false,
      reasons: [],
      health: null,
      rests: null,
    },
    observed: active === "" ? [] : [{ machine: machines[0]!, load: "loaded", active, sub: active }],
    ...more,
  }) as UnitView;

test("what is well is a number, what is not has a line", () => {
  const [m1, m2] = machines;
  const status = statusOf(
    [member("m1", "leader", "up"), member("m2", "member", "down")],
    [m1!, { ...m2!, status: "suspect", statusReason: "no answer" }],
    [
      unit("web.service", "active"),
      unit("once.service", "inactive", { rests: "done" }),
      unit("mnt.mount", "inactive", { isGlobal: true }),
      unit("app@.service", "", { isTemplate: true }),
      unit("off.service", "inactive", { desired: "loaded" }),
      unit("bad.service", "failed"),
      unit("lost.service", "", { reasons: [{ machine: null, constraint: "Conflicts", message: "no room" }] }),
    ],
  );
  assert.equal(formatStatus(status, []), [
    "members   1 of 2 up, leader m1",
    "machines  1 of 2 ready",
    "units     3 of 5 running",
    "  member m2 is down",
    "  machine f1ee2000.../172.21.8.12 is suspect: no answer",
    "  lost.service waits: Conflicts: no room",
    "  bad.service has failed on f1ee1000.../172.21.8.11: flotillactl journal bad.service",
  ]);
});

test("services are healthy only if all have a health check", () => {
  const linesOf = (...healths) => {
    const units = healths.map((health, n) =>
      unit(`web@${n}.service`, "active", { type: "service", replicaOf: "web@.service", health }),
    );
    return formatStatus(statusOf([member("m1", "leader", "up")], [], units), units).slice(2);
  };

  const passes = { status: "healthy", reason: null };
  assert.equal(linesOf(passes, passes), [
    "units     2 of 2 healthy",
    "replicas  2 of 2 healthy: web@.service",
  ]);
  assert.equal(linesOf(passes, null), ["units     2 of 2 running", "replicas  2 of 2 running: web@.service"]);
});

test("a member's certificate is a problem from 30 days before its expiry", () => {
  const kindsWith = (days: number) => {
    const certificateEnds = new Date(Date.now() + days * 86_400_000).toISOString();
    return statusOf([{ ...member("m1", "leader", "up"), certificateEnds }], [], []).findings.map(
      ({ kind }) => kind,
    );
  };

  assert.equal([31, 29, -1].map(kindsWith), [[], ["certificate-expiring"], ["certificate-expired"]]);
});

test("a failing WAL archiver is one critical problem of its service", () => {
  const job = { desired: "loaded", partOf: "db.service", isWalArchiveFailing: true } as const;
  const jobs = ["backup", "archive"].map((name) => unit(`${name}.service`, "inactive", job));
  const { findings } = statusOf([member("m1", "leader", "up")], [], jobs);
  assert.equal(
    findings.map(({ kind, severity, unit }) => [kind, severity, unit]),
    [["wal-archive-failing", "critical", "db.service"]],
  );
});

test.run();
