import type { UnitView } from "../api/contract/unit.ts";
import { h, type Inner, type Shape } from "./draw.ts";
import { callMachine, plural, spanWords } from "./names.ts";
import type { Outage, Refugee } from "./outages.ts";
import { machineLink, state, time, unitLink } from "./pieces.ts";
import type { Scene } from "./scene.ts";

/** How many units an outage names; the rest is counted. */
const UNITS = 12;

/** The course of an outage, step by step, as it happens. */
export function outageCard(scene: Scene, outage: Outage): Shape {
  const { live, nowMs } = scene;
  const { machine, sinceMs, overMs, lostMs, backMs } = outage;
  const place = live.cluster.machines.get(machine) ?? { id: machine, address: "" };
  const isOver = overMs !== undefined;
  const took = spanWords((overMs ?? nowMs) - sinceMs);
  return h(
    "section",
    { class: `outage ${isOver ? "over" : ""}`, key: `outage ${machine} ${sinceMs}` },
    h(
      "div",
      { class: "head" },
      h("h2", {}, "Outage of ", machineLink(place)),
      isOver ? state("well", `resolved after ${took}`) : state("trouble", `ongoing for ${took}`),
    ),
    h(
      "ol",
      { class: "steps" },
      step(sinceMs, nowMs, [callMachine(place), " became unreachable: ", outage.why]),
      lostMs === undefined && backMs === undefined ? waiting(scene, outage) : null,
      lostMs === undefined
        ? null
        : step(lostMs, nowMs, [`Safe to fail over: ${outage.proof ?? "proof not recorded"}.`]),
      lostMs === undefined ? null : arrivals(scene, outage),
      backMs === undefined ? null : step(backMs, nowMs, [callMachine(place), " is reachable again."]),
    ),
  );
}

const step = (atMs: number, nowMs: number, words: readonly Inner[]): Shape =>
  h("li", {}, time(atMs, nowMs), h("div", {}, words));

/** Until its lease has ended, units that may run only once start nowhere else. */
function waiting({ live, nowMs }: Scene, { machine, sinceMs }: Outage): Inner {
  const deadlineMs = live.deadlines.get(machine);
  const bound = [...live.cluster.units.values()].filter(
    (unit: UnitView) => unit.machine?.id === machine && unit.isExclusive && unit.partOf === undefined,
  );
  if (deadlineMs === undefined) return null;
  const leftMs = Math.max(0, deadlineMs - nowMs);
  const share = Math.min(100, (100 * (nowMs - sinceMs)) / Math.max(1, deadlineMs - sinceMs));
  return h(
    "li",
    { class: "now" },
    time(deadlineMs, nowMs),
    h(
      "div",
      {},
      `Waiting for its lease to expire before failing over ${bound.length === 0 ? "its units" : plural(bound.length, "exclusive unit")}: `,
      h("strong", {}, `${(leftMs / 1000).toFixed(1)} s left`),
      h(
        "span",
        { class: "bar", "aria-hidden": "true" },
        h("span", { class: "changing", style: { width: `${share}%` } }),
      ),
    ),
  );
}

function arrivals({ live, nowMs }: Scene, { units, sinceMs, overMs }: Outage): Inner {
  if (units.length === 0) return null;
  const running = units.filter(({ runsMs }) => runsMs !== undefined).length;
  const left = units.length - UNITS;
  const arrival = ({ unit, to, runsMs, isHeld }: Refugee): Shape => {
    const place = live.cluster.machines.get(to ?? "");
    return h(
      "li",
      { key: unit },
      unitLink(unit),
      place ? [" → ", machineLink(place)] : null,
      " ",
      runsMs !== undefined
        ? state("well", `after ${spanWords(Math.max(0, runsMs - sinceMs))}`)
        : to === undefined
          ? state("trouble", isHeld ? "waiting to fail over" : "no machine yet")
          : state("changing", "not ready yet"),
    );
  };
  const words = `${running} of ${plural(units.length, "unit")} failed over.`;
  return h(
    "li",
    {},
    overMs === undefined ? h("span", { class: "soft" }, "now") : time(overMs, nowMs),
    h(
      "div",
      {},
      words,
      h("ul", { class: "arrivals" }, units.slice(0, UNITS).map(arrival)),
      left > 0 ? h("p", { class: "soft" }, `and ${plural(left, "other")}`) : null,
    ),
  );
}
