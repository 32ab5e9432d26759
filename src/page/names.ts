import type { WatchedCluster } from "../api/client/watched-cluster.ts";
import { callMachine } from "../api/contract/problem.ts";
import { formatTimeSpan } from "../core/unit/values.ts";

export { callMachine };

/** Natural order: `app@2` comes before `app@10`. */
export const { compare: compareNames } = new Intl.Collator("en", { numeric: true });

/** Removes the machine ID from a reason, for places that already name the machine. */
export const withoutId = (reason: string, id: string): string =>
  reason.startsWith(`${id}: `) ? reason.slice(id.length + 2) : reason;

export const plural = (count: number, one: string, many = `${one}s`): string =>
  `${count.toLocaleString("en")} ${count === 1 ? one : many}`;

/** How many members there are, and who leads them. */
export function membersWords({ machines, members, leader }: WatchedCluster): string {
  const leading = [...machines.values()].find(({ role }) => role === "leader");
  const count = plural(members.size, "member");
  if (leader === null) return `${count}, no leader`;
  return leading ? `${count}, leader ${callMachine(leading)}` : count;
}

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
