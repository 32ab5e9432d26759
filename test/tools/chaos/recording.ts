import { fork } from "node:child_process";
import type { Assignment, Report } from "./client.ts";
import type { Reading } from "./stale.ts";

export type Ack = Extract<Report, { kind: "ack" }>;

/** What a client that writes to redis without a pause was told by it. */
export interface Recording {
  /** Every write that was acknowledged, in the order of the acknowledgements. */
  readonly acks: readonly Ack[];
  /** What the redis on the machines' own disks had, in that order. */
  readonly readings: readonly Reading[];
  /** Pairs of redis processes on the data at once, as the host's kernel saw them. */
  overlaps(): number;
  /** How many redis processes the host has seen: on the shared directory, and on local disks. */
  seen(): readonly number[];
  stop(): void;
}

export function record(assignment: Assignment): Recording {
  const child = fork(new URL("./client.ts", import.meta.url));
  const acks: Ack[] = [];
  const readings: Reading[] = [];
  let overlaps = 0;
  let seen: readonly number[] = [0, 0];

  child.send(assignment);
  child.on("message", (message) => {
    const report = message as Report;
    if (report.kind === "ack") acks.push(report);
    else if (report.kind === "reading") readings.push(report);
    else [overlaps, seen] = [report.count, report.seen];
  });

  return { acks, readings, overlaps: () => overlaps, seen: () => seen, stop: () => child.disconnect() };
}

/** How long redis did not acknowledge, in seconds, from the `from`th acknowledgement on. */
export interface Silence {
  /** The longest time between two acknowledgements. */
  readonly longestS: number;
  /** The longest between two that came from different machines; undefined when redis stayed where it was. */
  readonly takeoverS: number | undefined;
}

export function silenceOf(acks: readonly Ack[], from: number): Silence {
  let longestMs = 0;
  let takeoverMs: number | undefined;
  for (let i = Math.max(from, 1); i < acks.length; i++) {
    const [before, after] = [acks[i - 1], acks[i]];
    if (!before || !after) continue;

    const gapMs = after.atMs - before.atMs;
    longestMs = Math.max(longestMs, gapMs);
    if (before.host !== after.host) takeoverMs = Math.max(takeoverMs ?? 0, gapMs);
  }

  return {
    longestS: longestMs / 1000,
    takeoverS: takeoverMs === undefined ? undefined : takeoverMs / 1000,
  };
}
