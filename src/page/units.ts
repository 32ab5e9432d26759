// The web UI's table of units. Its filter and order are kept in the page's address.

import type { VNode } from "preact";
import {
  type Condition,
  conditionLabels,
  conditionOfUnit,
  conditions,
  countConditions,
  type Filter,
  locationOf,
  type SortOrder,
  selectUnits,
  sortOrders,
  stateWords,
  usersUnits,
} from "../api/client/conditions.ts";
import { isOutdated } from "../api/client/watched-cluster.ts";
import type { UnitView } from "../api/contract/unit.ts";
import type { ViewContext } from "./actions.ts";
import { type Address, formatAddress } from "./address.ts";
import { type Children, h, machineLink, mark, rowsOf, state, unitLink } from "./pieces.ts";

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
      : unitTable(rows, { order: filter.order, sort: (order) => applyFilter(filter, { order }) }),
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

interface TableOptions {
  readonly order?: SortOrder;
  /** Makes the headings buttons. */
  sort?(order: SortOrder): void;
  /** Takes the place of the column for backups. */
  usage?(unit: string): string;
}

export function unitTable(units: readonly UnitView[], { order, sort, usage }: TableOptions = {}): VNode {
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
        h("th", { scope: "col", class: "wide" }, usage ? "CPU and memory" : "Copy or backup"),
      ),
    ),
    h(
      "tbody",
      {},
      units.map((unit) => (usage ? row(unit, usage(unit.name)) : cachedRow(unit))),
    ),
  );
}

/** A unit that has not changed has the same row, which is then not drawn again. */
const rows = new WeakMap<UnitView, VNode>();

function cachedRow(unit: UnitView): VNode {
  const drawn = rows.get(unit) ?? row(unit, backupWords(unit));
  rows.set(unit, drawn);
  return drawn;
}

function row(unit: UnitView, lastColumn: string): VNode {
  return h(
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
    h("td", { class: "wide" }, lastColumn),
  );
}

const whereIs = (unit: UnitView): Children => (unit.machine ? machineLink(unit.machine) : locationOf(unit));

function backupWords(unit: UnitView): string {
  const { backup } = unit;
  if (!backup) return "";
  if (isOutdated(unit)) return "unknown";
  if (backup.problem || backup.failingSince) return "failed";
  if (backup.isLate) return "overdue";

  return backup.at === null ? "none yet" : "up to date";
}
