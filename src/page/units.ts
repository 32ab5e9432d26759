// The web UI's two pages about units. `unitsView` is the table of all units, whose filter and order are kept in the
// page's address. `unitView` shows one unit: why it does not run, its history, its file and its journal. Both are drawn
// again whenever the cluster changes.

import type { VNode } from "preact";
import {
  type Condition,
  conditionLabels,
  conditionOfUnit,
  conditions,
  countConditions,
  derivedUnits,
  type Filter,
  locationOf,
  type SortOrder,
  selectUnits,
  sortOrders,
  stateWords,
  usersUnits,
} from "../api/client/conditions.ts";
import { callMachine } from "../api/contract/problem.ts";
import { describeReason } from "../api/contract/run-problem.ts";
import type { HistoryAnswer, HistoryEntryView, UnitView } from "../api/contract/unit.ts";
import { spanWords } from "../api/contract/words.ts";
import { inTermsOf } from "../features/containers/decisions/compose/hints.ts";
import { may, unitActions, type ViewContext } from "./actions.ts";
import { type Address, formatAddress } from "./address.ts";
import { fetched, waitingWords } from "./dialog.ts";
import {
  ago,
  type Children,
  facts,
  h,
  latestEvents,
  machineLink,
  mark,
  rowsOf,
  section,
  state,
  time,
  unitLink,
} from "./pieces.ts";

const filterOf = ({ query }: Address): Filter => ({
  text: query["q"] ?? "",
  condition: conditions.find((one) => one === query["state"]),
  order: sortOrders.find((one) => one === query["sort"]) ?? "state",
});

/** Cached, because sorting thousands of units takes longer than drawing a hundred. */
let selected:
  | { readonly version: number; readonly key: string; readonly units: readonly UnitView[] }
  | undefined;

export function unitsView(context: ViewContext): readonly VNode[] {
  const { live, address, redraw } = context;
  const filter = filterOf(address);
  const key = JSON.stringify(filter);
  const all = live.cluster.units;

  if (selected?.version !== live.version || selected.key !== key) {
    selected = { version: live.version, key, units: selectUnits(usersUnits(all.values()), filter) };
  }

  const { units } = selected;
  const { rows, more } = rowsOf(key, units, redraw);
  return [
    h("h1", { tabindex: -1, key: "title" }, "Units"),
    filters(context, filter),
    units.length === 0
      ? h("p", { key: "units" }, "No matching units.")
      : unitTable(rows, filter.order, (order) => applyFilter(filter, { order })),
    h("div", { key: "more" }, more),
  ];
}

function applyFilter(filter: Filter, change: Partial<Filter>): void {
  const { text, condition = "", order } = { ...filter, ...change };
  const to = formatAddress("units", "", { q: text, state: condition, sort: order === "state" ? "" : order });
  history.replaceState(null, "", to);
  dispatchEvent(new HashChangeEvent("hashchange"));
}

function filters({ live }: ViewContext, filter: Filter): VNode {
  const units = usersUnits(live.cluster.units.values());
  const counts = countConditions(units);

  const choice = (condition: Condition | undefined, label: string, count: number): VNode =>
    h(
      "button",
      {
        key: label,
        type: "button",
        "aria-pressed": filter.condition === condition ? "true" : "false",
        onclick: () => applyFilter(filter, { condition }),
      },
      condition ? mark(condition) : null,
      label,
      " ",
      h("span", { class: "soft" }, count.toLocaleString("en")),
    );

  return h(
    "search",
    { class: "filters", key: "filters" },
    h("input", {
      type: "search",
      value: filter.text,
      placeholder: "Search names, machines, states",
      "aria-label": "Search units",
      autocomplete: "off",
      spellcheck: false,
      oninput: ({ target }) => applyFilter(filter, { text: (target as HTMLInputElement).value }),
    }),
    h(
      "div",
      { class: "choices", role: "group", "aria-label": "State" },
      choice(undefined, "All", units.length),
      conditions
        .filter((one) => counts.has(one))
        .map((one) => choice(one, conditionLabels[one], counts.get(one) ?? 0)),
    ),
  );
}

const headings: Readonly<Record<SortOrder, string>> = { name: "Unit", state: "State", machine: "Machine" };

/** With `sort`, the headings are buttons. */
export function unitTable(
  units: readonly UnitView[],
  order?: SortOrder,
  sort?: (order: SortOrder) => void,
): VNode {
  const heading = (one: SortOrder): VNode =>
    h(
      "th",
      {
        key: one,
        class: one === "machine" ? one : undefined,
        scope: "col",
        "aria-sort": order === one ? "ascending" : undefined,
      },
      sort ? h("button", { type: "button", onclick: () => sort(one) }, headings[one]) : headings[one],
    );

  return h(
    "table",
    { key: "units", class: "units" },
    h(
      "thead",
      {},
      h(
        "tr",
        {},
        heading("name"),
        heading("state"),
        heading("machine"),
        h("th", { scope: "col", class: "wide" }, "Health"),
        h("th", { scope: "col", class: "wide" }, "Copy or backup"),
      ),
    ),
    h("tbody", {}, units.map(row)),
  );
}

/** A unit that has not changed has the same row, which is then not drawn again. */
const rows = new WeakMap<UnitView, VNode>();

function row(unit: UnitView): VNode {
  const known = rows.get(unit);
  if (known) return known;

  const fresh = h(
    "tr",
    { key: unit.name },
    h(
      "th",
      { scope: "row" },
      unitLink(unit.name),
      // On a narrow screen the machine stands here instead of in a column of its own.
      h("span", { class: "soft narrow" }, locationOf(unit)),
    ),
    h("td", {}, state(conditionOfUnit(unit), stateWords(unit))),
    h("td", { class: "machine" }, whereIs(unit)),
    h("td", { class: "wide" }, unit.health?.status ?? ""),
    h("td", { class: "wide" }, backupWords(unit)),
  );

  rows.set(unit, fresh);
  return fresh;
}

const whereIs = (unit: UnitView): Children => (unit.machine ? machineLink(unit.machine) : locationOf(unit));

function backupWords({ backup }: UnitView): string {
  if (!backup) return "";
  if (backup.problem || backup.failingSince) return "failed";
  if (backup.isLate) return "overdue";

  return backup.at === null ? "none yet" : "up to date";
}

const EVENTS = 20;
const JOURNAL_LINES = 200;

export function unitView(context: ViewContext): readonly VNode[] {
  const { live, address, nowMs } = context;
  const unit = live.cluster.units.get(address.name);
  if (!unit) {
    return [
      h("h1", { tabindex: -1 }, address.name),
      h("p", {}, "This unit is not in the cluster. It may have been destroyed."),
    ];
  }

  const events = live.events.filter((event) => event.unit === unit.name);
  const derived = derivedUnits(live.cluster.units.values(), unit);
  return [
    h("h1", { tabindex: -1, key: "title", class: "name" }, unit.name),
    h(
      "p",
      { class: "lead", key: "state" },
      state(conditionOfUnit(unit), stateWords(unit)),
      unit.description && ` · ${unit.description}`,
    ),
    unitActions(context, unit),
    why(unit),
    details(unit, nowMs),
    derived.length === 0 ? null : section("Derived units", null, unitTable(derived)),
    placementHistory(context, unit),
    events.length === 0 ? null : section("Events", null, latestEvents(events, EVENTS, nowMs)),
    unitFile(context, unit),
    journal(context, unit),
  ].filter((one) => one !== null);
}

/** What the unit is waiting for, and what prevents it from running. */
function why(unit: UnitView): VNode | null {
  const { pending, reasons, health, undone } = unit;
  const lines = [
    ...(pending === null ? [] : [`Pending: ${pending}`]),
    ...(health?.status === "unhealthy" && health.reason ? [`Unhealthy: ${health.reason}`] : []),
    ...(health?.code === "check-unable" ? [`The health check cannot run: ${health.reason}`] : []),
    ...(undone ? [`The new revision was rolled back: ${undone.reason}`] : []),
    ...reasons.map(describeReason),
  ];

  return lines.length === 0
    ? null
    : h(
        "ul",
        { class: "why", key: "why" },
        lines.map((line) => h("li", { key: line }, inTermsOf(unit, line))),
      );
}

function details(unit: UnitView, nowMs: number): VNode {
  const { backup, health, replication } = unit;
  const seen = unit.observed.map(({ machine, active, sub, since }) =>
    h(
      "span",
      { class: "line", key: machine.id },
      machineLink(machine),
      ` ${active} (${sub})`,
      since ? [" since ", time(Date.parse(since), nowMs)] : null,
    ),
  );

  return facts({
    "Part of": unit.partOf && unitLink(unit.partOf),
    "Desired state": { inactive: "stopped and unloaded", loaded: "loaded, not running", launched: "running" }[
      unit.desired
    ],
    Machine: seen.length > 0 ? seen : "not scheduled",
    "Moving to": unit.movingTo && machineLink(unit.movingTo),
    Scheduling: unit.isGlobal
      ? "global: runs on every eligible machine"
      : unit.isExclusive
        ? "exclusive: never runs on two machines at once"
        : null,
    Replication:
      replication &&
      `${replication.role}${replication.lagBytes === undefined ? "" : `, ${replication.lagBytes.toLocaleString("en")} bytes behind`}`,
    Health: health && [health.status, health.since ? [", ", ago(Date.parse(health.since), nowMs)] : null],
    [backup?.copiedTo ? "Copy" : "Backup"]: backup && [
      backup.at === null ? "none yet" : ago(Date.parse(backup.at), nowMs),
      `, by ${backup.by}`,
      backup.isLate ? " (overdue)" : "",
    ],
    "Last verified": backup?.verifiedAt && ago(Date.parse(backup.verifiedAt), nowMs),
  });
}

function placementHistory(context: ViewContext, { name, machine }: UnitView): VNode | null {
  const path = `/v1/units/${encodeURIComponent(name)}/history`;
  const answer = fetched<HistoryAnswer>(context, path, machine?.id ?? "");
  if (answer.kind !== "here" || answer.value.stays.length === 0) return null;

  const entry = (one: HistoryEntryView): VNode =>
    h(
      "li",
      { key: one.since },
      time(Date.parse(one.since), context.nowMs),
      h(
        "div",
        {},
        machineLink(one.machine),
        one.reason ? `: ${one.reason}` : "",
        one.awayMs
          ? h(
              "span",
              { class: "soft" },
              ` (downtime ${one.isAwayLowerBound ? "at least " : ""}${spanWords(one.awayMs)}, plus startup time)`,
            )
          : null,
        one.until === null
          ? null
          : h(
              "p",
              { class: "soft" },
              `Left: ${one.why ?? "not recorded"}${one.proven ? `; proof: ${one.proven}` : ""}`,
            ),
      ),
    );

  return section(
    "Placement history",
    null,
    h("ol", { class: "steps" }, [...answer.value.stays].reverse().map(entry)),
  );
}

/** A section that is collapsed at first, because showing it costs a request. */
const openable = (context: ViewContext, title: string, make: () => Children): VNode => {
  const isOpen = opened.has(title);

  const toggle = ({ target }: Event) => {
    const { open } = target as HTMLDetailsElement;
    if (open === opened.has(title)) return;

    if (open) opened.add(title);
    else opened.delete(title);

    context.redraw();
  };

  return h(
    "details",
    { key: title, open: isOpen, ontoggle: toggle },
    h("summary", {}, title),
    isOpen ? make() : null,
  );
};

const opened = new Set<string>();

const unitFile = (context: ViewContext, { name, hash }: UnitView): VNode =>
  openable(context, "Unit file", () => {
    const path = `/v1/units?text=1&names=${encodeURIComponent(name)}`;
    const answer = fetched<{ readonly units: readonly UnitView[] }>(context, path, hash);
    if (answer.kind !== "here") return waitingWords(answer);

    const [unit] = answer.value.units;
    const files = unit?.files?.map((file) => [
      h("h3", {}, file.name),
      h("pre", { tabindex: 0 }, file.text ?? "(secret, not shown)"),
    ]);

    return [h("pre", { tabindex: 0 }, unit?.text ?? ""), files];
  });

function journal(context: ViewContext, { name, machine, observed }: UnitView): VNode | null {
  const on = machine ?? observed[0]?.machine;
  if (!may(context, "operate") || !on) return null;

  return openable(context, "Journal", () => {
    const query = new URLSearchParams({ unit: name, machine: on.id, lines: String(JOURNAL_LINES) });
    const answer = fetched<string>(context, `/v1/journal?${query}`, "");
    return [
      h(
        "p",
        { class: "soft" },
        `The last ${JOURNAL_LINES} lines on ${callMachine(on)} `,
        h("button", { type: "button", onclick: answer.again }, "Refresh"),
      ),
      answer.kind === "here"
        ? h("pre", { tabindex: 0 }, answer.value || "No log entries.")
        : waitingWords(answer),
    ];
  });
}
