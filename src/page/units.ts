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
import type { Address } from "./address.ts";
import { copyAge } from "./data.ts";
import { assessed } from "./notices.ts";
import {
  type Children,
  h,
  machineLink,
  mark,
  rowsOf,
  searchBar,
  setQuery,
  soft,
  stateMark,
  table,
  title,
  unitLink,
} from "./pieces.ts";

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
    title("Units"),
    searchBar(
      context,
      "Search names, machines, states",
      choices(
        context,
        all.map((unit) => show(unit).condition),
        filter,
      ),
    ),
    units.length === 0 ? h("p", {}, "No matching units.") : unitTable(context, rows, { order: filter.order }),
    h("div", { key: "more" }, more),
  ];
}

function choices(context: ViewContext, all: readonly Condition[], filter: Filter): VNode {
  const choice = (condition?: Condition): VNode =>
    h(
      "button",
      {
        key: condition,
        type: "button",
        "aria-pressed": String(filter.condition === condition),
        onclick: () => setQuery(context, { state: condition ?? "" }),
      },
      condition ? [mark(condition), labels[condition]] : "All",
      " ",
      soft(all.filter((one) => one === (condition ?? one)).length),
    );

  return h(
    "div",
    { class: "choices", role: "group", "aria-label": "State" },
    choice(),
    conditions.filter((one) => all.includes(one)).map(choice),
  );
}

interface TableOptions {
  /** Makes the headings buttons that change it. */
  readonly order?: SortOrder;
  /** Takes the place of the column for backups. */
  usage?(unit: string): string;
}

export function unitTable(
  context: ViewContext,
  units: readonly UnitView[],
  { order, usage }: TableOptions = {},
): VNode {
  const heading = (sort: SortOrder, label: string): Children =>
    order
      ? h(
          "button",
          { type: "button", "aria-current": sort === order, onclick: () => setQuery(context, { sort }) },
          label,
        )
      : label;

  return table(
    "units",
    2,
    [
      heading("name", "Unit"),
      heading("state", "State"),
      heading("machine", "Machine"),
      "Health",
      usage ? "CPU and memory" : "Copy or backup",
    ],
    units.map((unit) => [
      [unitLink(unit.name), h("span", { class: "soft narrow" }, locationOf(unit))],
      stateMark(assessed(context).show(unit)),
      unit.machine ? machineLink(unit.machine) : locationOf(unit),
      unit.health?.status,
      usage ? usage(unit.name) : unit.backup && copyAge(context, unit.backup),
    ]),
  );
}
