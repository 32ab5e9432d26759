// Counts, times and order, as the client, the web UI and the webhook show them.

import { formatTimeSpan } from "../../core/unit/values.ts";

/** Natural order: `app@2` comes before `app@10`. */
export const { compare: compareNames } = new Intl.Collator("en", { numeric: true });

export const plural = (count: number, one: string, many = `${one}s`): string =>
  `${count.toLocaleString("en")} ${count === 1 ? one : many}`;

/** `12:03:07` of today, and the date before it for another day. */
export function clockTime(atMs: number, nowMs: number): string {
  const [at, now] = [new Date(atMs), new Date(nowMs)];
  const time = at.toLocaleTimeString("en-GB");
  if (at.toDateString() === now.toDateString()) return time;

  return `${at.toLocaleDateString("en-GB", { day: "numeric", month: "short" })} ${time}`;
}

/** `4.6 s`, `3 min` */
export const spanWords = (ms: number): string =>
  ms < 60_000 ? `${(ms / 1000).toFixed(1)} s` : formatTimeSpan(ms);

/** To the second: `2026-01-31T12:00:00Z`. */
export const shortTime = (text: string): string => text.replace(/\.\d+Z$/, "Z");
