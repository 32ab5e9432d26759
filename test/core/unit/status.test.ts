import { test } from "uvu";
import * as assert from "uvu/assert";
import { servingStatus, statusWith, unitStatus, worstOf } from "../../../src/core/unit/status.ts";

const systemd = (active, sub = active) => ({ systemd: { active, sub } });
const active = systemd("active", "running");
const health = (status, reason = null, code = undefined) => ({ health: { status, reason, code } });

for (const [facts, expected] of [
  [{ systemd: "unplaced" }, "pending unplaced"],
  [{ systemd: "unreachable", ...health("healthy") }, "unknown unreachable"],
  [{ systemd: "unreachable", rest: "done" }, "completed done"],
  [{ ...systemd("failed"), rest: "given-up" }, "failed given-up"],
  [active, "ready running"],
  [systemd("reloading"), "ready running"],
  [systemd("activating", "start-pre"), "starting activating"],
  [systemd("deactivating"), "starting deactivating"],
  [systemd("inactive", "dead"), "completed exited"],
  [systemd("failed"), "failed process-failed"],
  [systemd("activating", "auto-restart"), "failed restarting"],
  [systemd("activating", "auto-restart-queued"), "failed restarting"],
  [{ ...active, start: "due" }, "pending start-due"],
  [{ ...systemd("failed"), start: "due" }, "pending start-due"],
  [{ ...active, start: "under-way" }, "starting queued"],
  [{ ...systemd("failed"), start: "under-way" }, "starting queued"],
  [{ ...systemd("inactive"), start: "under-way" }, "starting queued"],
  [
    { ...systemd("activating"), start: "under-way", ...health("unhealthy", "", "crash-loop") },
    "failed crash-loop",
  ],
  [{ ...active, start: "due", stepProblem: "no space" }, "failed step-failed"],
  [{ ...active, stepProblem: "the mount is busy" }, "ready running"],
  [{ ...active, ...health("starting") }, "starting first-check"],
  [{ ...active, ...health("starting", "refused") }, "starting not-healthy-yet"],
  [{ ...active, ...health("unknown") }, "starting not-healthy-yet"],
  [{ ...active, ...health("unknown", "forbidden", "check-unable") }, "unknown check-unable"],
  [{ ...active, ...health("unhealthy", "HTTP 500") }, "failed unhealthy"],
  [{ ...active, ...health("healthy") }, "ready running"],
  [{ ...active, role: "catching-up" }, "starting not-in-sync"],
  [{ ...active, role: "standby" }, "ready running"],
]) {
  test(`${JSON.stringify(facts)} is ${expected}`, () => {
    const { state, code } = unitStatus(facts);
    assert.is(`${state} ${code}`, expected);
  });
}

test("the previous process serves until its restart begins", () => {
  assert.is(servingStatus({ ...active, start: "due", stepProblem: "no space" }).state, "ready");
});

test("an unknown status is never hidden by a good one", () => {
  assert.is(worstOf(["running", "unreachable", "done"].map((code) => statusWith(code))).state, "unknown");
});

test.run();
