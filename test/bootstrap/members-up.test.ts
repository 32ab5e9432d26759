import { test } from "uvu";
import * as assert from "uvu/assert";
import { expectMembersUp } from "../../src/bootstrap/membership.ts";
import { createReport } from "../../src/bootstrap/run.ts";
import { localConnection } from "./local-connection.ts";
import { pollingClock } from "./polling-clock.ts";

/** The failures of a member whose status depends on the virtual time. Its shell cannot enter a data directory, and so finds no stale log. */
async function failuresOf(statusAt: (ms: number) => string): Promise<string[]> {
  const clock = pollingClock();
  const report = createReport(() => {}, 0);
  const { signal } = new AbortController();
  const run = {
    clock,
    patienceMs: 0,
    file: { memberPort: 7400 },
    progress() {},
    report,
    signal,
  };
  const client = { call: async () => ({ members: [{ id: "m1.1", status: statusAt(clock.now()) }] }) };
  const members = [
    {
      machine: { name: "m1" },
      connection: localConnection("root", ["bash", "-c", `exec sh -c "\${3//cd /false }"`, "bash"]),
    },
  ];

  await expectMembersUp(run as never, client as never, { members } as never);
  return report.failures.map(({ about, message }) => `${about}: ${message}`);
}

test("a member that stays down fails the run", async () => {
  assert.equal(await failuresOf(() => "down"), ["m1: the member is down: the leader does not hear it"]);
});

test("one that comes up late, or is catching up, does not", async () => {
  assert.equal(await failuresOf((ms) => (ms < 10_000 ? "down" : "up")), []);
  assert.equal(await failuresOf(() => "behind"), []);
});

test.run();
