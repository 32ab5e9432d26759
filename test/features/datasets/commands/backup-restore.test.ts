import "../../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../../../src/api/client/client.ts";
import type { Session } from "../../../../src/cli/session.ts";
import { parseRestoreTime } from "../../../../src/features/datasets/commands/backup.ts";
import { restoreBackup } from "../../../../src/features/datasets/commands/restore.ts";
import type { BackupRequest } from "../../../../src/features/datasets/routes/backup.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { createVirtualClock } from "../../../tools/sim/clock.ts";

const unit = "app.service";
const machine = { id: "m1", address: "192.0.2.1" };
const snapshots = [{ id: "1234abcd", time: "2026-01-01T00:00:00.000Z", host: "m1", bytes: null }];

/** A cluster whose unit takes its time to stop, and a client that ends at its call number `cutAt`. */
function scene({ cutAt = Number.POSITIVE_INFINITY, refuses = "", isIgnored = false } = {}) {
  const clock = createVirtualClock();
  let calls = 0;
  const saved: string[] = [];
  let [isLaunched, isUp, request, ran] = [true, true, "", ""];

  const call = async <T>(what: string, run: () => T): Promise<T> => {
    if (++calls >= cutAt) throw new FlotillaError("interrupted", "interrupted");
    if (what === refuses) throw new FlotillaError("backup-unreachable", "no answer");
    return run();
  };

  const client = {
    call: (_: "POST /v1/backups", { body: { do: deed, snapshot = "latest" } }: { body: BackupRequest }) =>
      call(deed, () => {
        if (deed === "ask") request = snapshot === "latest" ? "1234abcd" : snapshot;
        if (deed === "run") saved.push(ran);
        if (deed === "withdraw") request = "";

        const output = deed === "asked" ? ran : request;
        return {
          ...{ unit, by: "b.service", machine, output, snapshots },
          launched: isLaunched ? [unit] : [],
        };
      }),
    stop: (names) => client.desire({ names, desired: "loaded" }),
    desire: ({ desired }: { desired: string }) =>
      call(desired, () => {
        isLaunched = desired === "launched";
        if (isLaunched && !isUp && !isIgnored) [ran, request] = [request, ""];
        isUp ||= isLaunched;
        if (!isLaunched) clock.after(500, () => void (isUp = isLaunched));
      }),
    units: () =>
      call("units", () => {
        const active = {
          machine,
          load: "loaded",
          active: isUp ? "active" : "inactive",
          sub: "",
          start: "done",
        };

        const desired = isLaunched ? "launched" : "loaded";
        const known = { ...{ name: unit, type: "service", desired, current: desired, machine }, reasons: [] };
        return { revision: 1, units: [{ ...known, observed: [active], movingTo: null, pending: null }] };
      }),
  } as unknown as Client;

  const session: Session = { client, clock, signal: new AbortController().signal };

  const restore = async (snapshot?: string, time?: string) => {
    const options = {
      timeout: 60,
      time,
      yes: true,
      json: true,
      ...(snapshot === undefined ? {} : { snapshot }),
    };

    let outcome: string | undefined;
    restoreBackup(session, unit, options).then(
      () => (outcome = "restored"),
      (error) => (outcome = error.code),
    );

    while (outcome === undefined) {
      await new Promise(setImmediate);
      await clock.advance(clock.now() + 100);
    }

    return outcome;
  };

  return { restore, saved, calls: () => calls, state: () => ({ isLaunched, isUp, request, ran }) };
}

test("the unit is down before it is left word of a snapshot, and starts with that", async () => {
  const { restore, state } = scene();
  assert.is(await restore(), "restored");
  assert.equal(state(), { isLaunched: true, isUp: true, request: "", ran: "1234abcd" });
});

test("the restored data become the latest snapshot, if the store allows it", async () => {
  const { restore, saved } = scene();
  await restore();
  assert.equal(saved, ["1234abcd"]);
  assert.is(await scene({ refuses: "run" }).restore(), "restored");
});

test("wherever the client is cut off, nothing waits to replace the data of a unit that runs on", async () => {
  const whole = scene();
  await whole.restore();

  for (let cutAt = 1; cutAt <= whole.calls(); cutAt++) {
    const { restore, state } = scene({ cutAt });
    await restore();

    const { isUp, request } = state();
    assert.not.ok(isUp && request !== "", `cut off at its call ${cutAt}`);
  }
});

test("an unknown snapshot stops nothing; one that cannot be asked for gives the unit back", async () => {
  const unknown = scene();
  assert.is(await unknown.restore("0123456789"), "backup-no-snapshot");
  assert.is(unknown.calls(), 1);

  const refused = scene({ refuses: "ask" });
  assert.is(await refused.restore(), "restore-failed");
  assert.equal(refused.state(), { isLaunched: true, isUp: true, request: "", ran: "" });
});

test("a request that the next start did not heed does not wait for a later one", async () => {
  const { restore, state } = scene({ isIgnored: true });
  assert.is(await restore(), "restore-lost");
  assert.equal(state(), { isLaunched: true, isUp: true, request: "", ran: "" });
});

test("a time that no snapshot reaches stops nothing", async () => {
  const { restore, calls } = scene();
  assert.is(await restore(undefined, "2026-01-02T00:00:00Z"), "restore-time-invalid");
  assert.is(calls(), 3, "list, run, list");
  assert.is(await restore(undefined, "2025-12-31T00:00:00Z"), "restored");
});

test("a time needs its zone, and keeps its microseconds", () => {
  assert.is(parseRestoreTime("2026-01-31 12:00:00.123456+02"), "2026-01-31T12:00:00.123456+02:00");
  assert.is(parseRestoreTime("2026-01-31T12:00Z"), "2026-01-31T12:00:00+00:00");

  for (const text of ["2026-01-31 12:00:00", "2026-02-30 12:00Z", "2026-01-31 25:00Z", "yesterday", ""]) {
    assert.throws(() => parseRestoreTime(text), /with a time zone/);
  }
});

test.run();
