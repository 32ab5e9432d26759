// The web UI's table of units. Its filter and order are kept in the page's address.

import type { VNode } from "preact";
import {
  type Condition,
  conditions,
  type Filter,
  locationOf,
  type SortOrder,
  selectUnits,
  sortOrders,
  usersUnits,
} from "../api/client/conditions.ts";
import type { UnitView } from "../api/contract/unit.ts";
import type { ViewContext } from "./actions.ts";
import { type Address, formatAddress } from "./address.ts";
import { copyAge } from "./data.ts";
import { assessed } from "./notices.ts";
import { type Children, h, machineLink, mark, rowsOf, stateMark, unitLink } from "./pieces.ts";

const labels: Readonly<Record<Condition, string>> = {
  trouble: "With problems",
  changing: "Changing",
  unknown: "Unknown",
  well: "OK",
  resting: "Inactive",
};

const filterOf = ({ query }: Address): Filter => ({
  text: query["q"] ?? "",
  condition: conditions.find((one) => one === query["state"]),
  order: sortOrders.find((one) => one === query["sort"]) ?? "state",
});

export function unitsView(context: ViewContext): readonly VNode[] {
  const { live, address, redraw } = context;
  const filter = filterOf(address);
  const { show } = assessed(context);
  const all = usersUnits(live.cluster.units.values());
  const units = selectUnits(all, filter, show);
  const { rows, more } = rowsOf(JSON.stringify(filter), units, redraw);

  return [
    h("h1", { tabindex: -1, key: "title" }, "Units"),
    filters(
      all.map((unit) => show(unit).condition),
      filter,
    ),
    units.length === 0
      ? h("p", { key: "units" }, "No matching units.")
      : unitTable(context, rows, { order: filter.order, sort: (order) => applyFilter(filter, { order }) }),
    h("div", { key: "more" }, more),
  ];
}

function applyFilter(filter: Filter, change: Partial<Filter>): void {
  const { text, condition = "", order } = { ...filter, ...change };
  const to = formatAddress("units", "", { q: text, state: condition, sort: order === "state" ? "" : order });
  history.replaceState(null, "", to);
  dispatchEvent(new HashChangeEvent("hashchange"));
}

function filters(all: readonly Condition[], filter: Filter): VNode {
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
      choice(undefined, "All", all.length),
      conditions
        .filter((one) => all.includes(one))
        .map((one) => choice(one, labels[one], all.filter((other) => other === one).length)),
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

export function unitTable(
  context: ViewContext,
  units: readonly UnitView[],
  { order, sort, usage }: TableOptions = {},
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
        h("th", { scope: "col", class: "wide" }, usage ? "CPU and memory" : "Copy or backup"),
      ),
    ),
    h(
      "tbody",
      {},
      units.map((unit) =>
        row(context, unit, usage ? usage(unit.name) : unit.backup && copyAge(context, unit.backup)),
      ),
    ),
  );
}

function row(context: ViewContext, unit: UnitView, lastColumn: Children): VNode {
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
    h("td", {}, stateMark(assessed(context).show(unit))),
    h("td", { class: "machine" }, whereIs(unit)),
    h("td", { class: "wide" }, unit.health?.status ?? ""),
    h("td", { class: "wide" }, lastColumn),
  );
}

const whereIs = (unit: UnitView): Children => (unit.machine ? machineLink(unit.machine) : locationOf(unit));
