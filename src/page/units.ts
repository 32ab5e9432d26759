import type { UnitView } from "../api/contract/unit.ts";
import { type Address, formatAddress } from "./address.ts";
import { h, type Inner, type Shape } from "./draw.ts";
import { callMachine } from "./names.ts";
import { machineLink, mark, rowsOf, state, unitLink } from "./pieces.ts";
import type { Scene } from "./scene.ts";
import {
  type Condition,
  conditionLabels,
  conditionOfUnit,
  conditions,
  countConditions,
  stateWords,
} from "./standing.ts";
import { type Filter, type Order, orders, selectUnits, usersUnits } from "./unit-list.ts";

const filterOf = ({ query }: Address): Filter => ({
  text: query["q"] ?? "",
  standing: conditions.find((one) => one === query["state"]),
  order: orders.find((one) => one === query["sort"]) ?? "state",
});

/** The selection is made again only when something is new: sorting thousands of units takes longer than drawing a hundred. */
let selected:
  | { readonly version: number; readonly key: string; readonly units: readonly UnitView[] }
  | undefined;

export function unitsView(scene: Scene): readonly Shape[] {
  const { live, address, redraw } = scene;
  const filter = filterOf(address);
  const key = JSON.stringify(filter);
  const all = live.cluster.units;
  if (selected?.version !== live.version || selected.key !== key)
    selected = { version: live.version, key, units: selectUnits(usersUnits(all.values()), filter) };
  const { units } = selected;
  const { rows, more } = rowsOf(key, units, redraw);
  return [
    h("h1", { tabindex: -1, key: "title" }, "Units"),
    filters(scene, filter),
    units.length === 0
      ? h("p", { key: "units" }, "No matching units.")
      : unitTable(rows, filter.order, (order) => go(filter, { order })),
    h("div", { key: "more" }, more),
  ];
}

function go(filter: Filter, change: Partial<Filter>): void {
  const { text, standing = "", order } = { ...filter, ...change };
  const to = formatAddress("units", "", { q: text, state: standing, sort: order === "state" ? "" : order });
  history.replaceState(null, "", to);
  dispatchEvent(new HashChangeEvent("hashchange"));
}

function filters({ live }: Scene, filter: Filter): Shape {
  const units = usersUnits(live.cluster.units.values());
  const counts = countConditions(units);
  const choice = (standing: Condition | undefined, label: string, count: number): Shape =>
    h(
      "button",
      {
        key: label,
        type: "button",
        "aria-pressed": filter.standing === standing ? "true" : "false",
        onclick: () => go(filter, { standing }),
      },
      standing ? mark(standing) : null,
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
      oninput: ({ target }) => go(filter, { text: (target as HTMLInputElement).value }),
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

const headings: Readonly<Record<Order, string>> = { name: "Unit", state: "State", machine: "Machine" };

/** With `sort`, the headings are buttons. */
export function unitTable(units: readonly UnitView[], order?: Order, sort?: (order: Order) => void): Shape {
  const heading = (one: Order): Shape =>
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
        h("th", { scope: "col", class: "wide" }, "Backup"),
      ),
    ),
    h("tbody", {}, units.map(row)),
  );
}

/** A unit that has not changed has the same row, which is then not drawn again. */
const rows = new WeakMap<UnitView, Shape>();

function row(unit: UnitView): Shape {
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
      h("span", { class: "soft narrow" }, whereWords(unit)),
    ),
    h("td", {}, state(conditionOfUnit(unit), stateWords(unit))),
    h("td", { class: "machine" }, whereIs(unit)),
    h("td", { class: "wide" }, unit.health?.status ?? ""),
    h("td", { class: "wide" }, backupWords(unit)),
  );
  rows.set(unit, fresh);
  return fresh;
}

const whereWords = ({ machine, isGlobal }: UnitView): string =>
  machine ? callMachine(machine) : isGlobal ? "all machines" : "";
const whereIs = (unit: UnitView): Inner => (unit.machine ? machineLink(unit.machine) : whereWords(unit));

export function backupWords({ backup }: UnitView): string {
  if (!backup) return "";
  if (backup.problem || backup.failingSince) return "failed";
  if (backup.isLate) return "overdue";
  return backup.at === null ? "none yet" : "up to date";
}
