import type { EventView } from "../../src/api/contract/member.ts";
import type { HistoryAnswer, HistoryEntryView } from "../../src/api/contract/unit.ts";
import { reasonForRevert } from "../../src/core/cluster/placement-history.ts";
import { parseUnit } from "../../src/core/unit/unit.ts";
import type { RevisionsAnswer } from "../../src/features/rollouts/routes/hooks.ts";

// What has happened in the fake cluster: always the same, so that the transcript can show it.

const time = (seconds: number) => Date.parse("2026-01-31T12:00:00Z") + seconds * 1000;

const machine = (number: number) => ({
  id: `f1ee${number}00000000000000000000000000${number}`,
  address: `172.21.8.1${number}`,
});

const [m1, m2] = [machine(1), machine(2)];

export const past: readonly EventView[] = [
  { index: 7, at: time(-60), kind: "founded", message: "cluster c0 founded" },
  {
    ...{ index: 3, id: "3.0", at: time(0), kind: "placed", unit: "app-redis.service", machine: m1.id },
    message: `app-redis.service placed on machine ${m1.id}: least loaded`,
  },
  {
    ...{ index: 9, id: "9.0", at: time(90), kind: "suspect", machine: m1.id },
    message: `machine ${m1.id} is suspect: silence`,
  },
  {
    ...{ index: 9, id: "9.1", at: time(95), kind: "placed", unit: "app-redis.service", machine: m2.id },
    message: `app-redis.service placed on machine ${m2.id}: least loaded`,
  },
];

/** A unit that was moved, and failed there. */
export const returnOf = (unit: string, from: string, to: string): EventView => ({
  ...{ index: 12, id: "12.0", at: time(120), kind: "moving", unit, machine: from },
  message: `${unit} moves from machine ${from} to ${to}: ${reasonForRevert(unit, "it failed")}`,
});

const first: HistoryEntryView = {
  machine: m1,
  since: new Date(time(0)).toISOString(),
  reason: "least loaded",
  until: new Date(time(94.9)).toISOString(),
  why: "its machine was lost: silence",
  proof: "lease-bound",
  proven: `the lease of ${m1.id} is over for certain: 5.2 s since the last renewal that was sent`,
  awayMs: null,
};

const second: HistoryEntryView = {
  ...{ machine: m2, since: new Date(time(95)).toISOString(), reason: "least loaded", awayMs: 5_000 },
  ...{ until: null, why: null, proof: null, proven: null },
};

export const pastOf = (unit: string, revision: number): HistoryAnswer => ({
  ...{ revision, unit, isGlobal: unit.endsWith(".mount") },
  stays: unit === "app-redis.service" ? [first, second] : [],
});

/** What a unit ran with: its present contents, others before them, and some that did not start. */
export function revisionsOf(unit: string, { text = "", hash = "" }, revision: number): RevisionsAnswer {
  const since = (seconds: number) => new Date(time(seconds)).toISOString();
  const reason = `${unit} failed on ${m1.address}: systemd reports load=loaded, active=failed, sub=failed`;
  const key = { ...{ kind: "file", name: "key", mode: 0o600, isSecret: true } } as const;

  return {
    ...{ revision, unit, previous: 1 },
    revisions: [
      {
        ...{ number: 1, since: null, status: "former" },
        ...{
          reason: null,
          text: text.replace("Description=", "Description=Old "),
          files: [{ ...key, sameAs: 1 }],
        },
      },
      {
        ...{
          number: 2,
          since: since(60),
          status: "not-kept",
        },
        ...{ reason, text: "[Service]\nExecStart=/bin/false\n" },
      },
      {
        ...{ number: 3, since: since(90), hash, status: "current", reason: null, text },
        files: [{ ...key, sameAs: 3 }],
      },
    ].map((one) => ({ hash: parseUnit(unit, one.text).hash, ...one })),
  };
}
