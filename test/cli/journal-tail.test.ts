import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Session } from "../../src/cli/session.ts";
import { journalTails } from "../../src/cli/units/failures.ts";
import type { UnitFailure } from "../../src/cli/units/wait.ts";
import { systemClock } from "../../src/util/clock.ts";

/** A cluster whose journals end so, whatever is asked for. */
const saying = (text: string): Pick<Session, "client" | "clock"> => ({
  clock: systemClock,
  client: {
    journal: async (_query: unknown, onText: (chunk: string) => void) => onText(text),
  } as unknown as Session["client"],
});

const shortfall = (kind: "failed" | "waiting"): UnitFailure => {
  const machine = { id: "m1", address: "192.0.2.1", name: "m1" };
  const on = { machine, load: "loaded", active: "activating", sub: "start-pre" };
  const verdict = kind === "failed" ? { kind, afterMs: 0, on } : { kind };

  return {
    name: "x.service",
    unit: { name: "x.service", machine, observed: [on] },
    verdict,
    isLate: kind === "waiting",
  } as never;
};

test("what systemd repeats is told once, where it was said last", async () => {
  const words = await journalTails(saying("Refusing.\nbad line\nRefusing.\n\nbad line\nRefusing.\n"), [
    shortfall("failed"),
  ]);
  assert.equal(words.get("x.service"), ["bad line", "Refusing."]);
});

test("a unit that takes too long to start has its last words, too", async () => {
  const words = await journalTails(saying("waits: nobody has an address\n"), [shortfall("waiting")]);
  assert.equal(words.get("x.service"), ["waits: nobody has an address"]);
});

test("Podman's events do not crowd out the last words of a container", async () => {
  const id = "f".repeat(64);
  const noise = [
    "conmon ffffffffffffffffffff <nwarn>: Failed to open cgroups file",
    ...["died", "remove"].map(
      (verb) => `2026-01-01 04:13:01.6223 +0000 UTC m=+0.5318 container ${verb} ${id}`,
    ),
    id,
    "x.service: Killing process 2348 (conmon) with signal SIGKILL.",
  ];

  const own = ["column exists", "x.service: Failed with result 'exit-code'."];
  const words = await journalTails(saying([own[0], ...noise, own[1]].join("\n")), [shortfall("failed")]);
  assert.equal(words.get("x.service"), own);
});

test("after a rollback, the lines are those of the revision that failed", async () => {
  const failure = ["unrecognized directive: heder", "x.service: Failed with result 'exit-code'."];
  const session = saying([...failure, ...Array.from({ length: 20 }, (_, n) => `serving ${n}`)].join("\n"));

  const linesFor = async (reason) => {
    const { name, unit } = shortfall("failed");
    const undone = { name, unit: { ...unit, undone: { reason } }, verdict: { kind: "undone" } };
    return (await journalTails(session, [undone])).get(name);
  };

  assert.equal(await linesFor("x.service failed on 192.0.2.1: systemd reports sub=failed"), failure);
  assert.is(await linesFor("x.service is unhealthy on 192.0.2.1: HTTP 500"), undefined);
});

test("after a failed reload, the lines are those of that reload", async () => {
  const failure = ['unknown directive "nonsense"', "Reload failed for x.service - Proxy."];
  const { name, unit } = shortfall("failed");
  const undone = { reason: "x.service failed on 192.0.2.1: ExecReload= ended" };
  const rollback = { name, unit: { ...unit, undone }, verdict: { kind: "undone" } };
  const words = await journalTails(saying([...failure, "Reloaded x.service - Proxy."].join("\n")), [
    rollback,
  ]);
  assert.equal(words.get(name), failure);
});

test("systemd's restarts do not crowd out the program's reason", async () => {
  const reason = "Error: unrecognized directive: heder";
  const failed = "x.service: Failed with result 'exit-code'.";
  const attempts = [1, 2, 3, 4, 5].flatMap((count) => [
    "Starting x.service - Proxy...",
    reason,
    "x.service: Main process exited, code=exited, status=1/FAILURE",
    failed,
    "Failed to start x.service - Proxy.",
    `x.service: Scheduled restart job, restart counter is at ${count}.`,
    "Stopped x.service - Proxy.",
  ]);

  const { name, unit } = shortfall("failed");
  const undone = { reason: "x.service failed on 192.0.2.1: systemd reports sub=failed" };
  const rollback = { name, unit: { ...unit, undone }, verdict: { kind: "undone" } };

  for (const end of [["x.service: Start request repeated too quickly.", failed], [reason]]) {
    for (const failure of [shortfall("failed"), rollback]) {
      const words = await journalTails(saying([...attempts, ...end].join("\n")), [failure]);
      assert.match(words.get(name).join("\n"), reason);
    }
  }
});

test.run();
