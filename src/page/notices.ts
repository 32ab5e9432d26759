// The assessment from which every view takes its states, and the list in which the web UI shows problems.

import type { VNode } from "preact";
import { type Assessment, assess } from "../api/client/assessment.ts";
import type { Notice } from "../api/client/conditions.ts";
import type { ViewContext } from "./actions.ts";
import { type Children, h, listOf, mark, section, time, unitLink } from "./pieces.ts";

/** Cached, because finding the problems of thousands of units is expensive. */
let cached: { readonly stamp: string; readonly value: Assessment } | undefined;

export function assessed({ live, nowMs }: ViewContext): Assessment {
  const stamp = `${live.version} ${Math.floor(nowMs / 1000)}`;
  if (cached?.stamp !== stamp) cached = { stamp, value: assess(live.cluster, live.events, nowMs) };
  return cached.value;
}

/** Enough for the units of one machine. */
const NAMES = 12;

const unitNames = (units: readonly string[]): Children =>
  listOf(
    units.map((name) => unitLink(name)),
    NAMES,
  );

export function noticeSection({ live, nowMs }: ViewContext, notices: readonly Notice[]): VNode | null {
  if (!live.isCurrent || notices.length === 0) return null;

  const line = ({ units, machine, affected, what, why, sinceMs }: Notice): VNode =>
    h(
      "li",
      { key: `${what} ${why} ${machine}` },
      mark("trouble"),
      h(
        "div",
        {},
        h("p", {}, unitNames(units), " ", what, sinceMs && [" since ", time(sinceMs, nowMs)]),
        why && h("p", { class: "soft" }, why),
        affected && h("p", { class: "soft" }, "Affects ", unitNames(affected)),
      ),
    );

  return section("Needs attention", null, h("ul", { class: "troubles" }, notices.map(line)));
}
