// The small elements from which the views of the web UI are built, such as links, times, sections and long lists. The
// UI uses Preact without JSX, so every view calls `h`.

import { type ComponentChildren, createElement, render, type VNode } from "preact";
import { type Condition, type Shown, showMachine, withoutIds } from "../api/client/conditions.ts";
import { isFailure } from "../api/client/event-kinds.ts";
import type { MachineRef } from "../api/contract/common.ts";
import type { EventView } from "../api/contract/member.ts";
import { callMachine } from "../api/contract/problem.ts";
import { clockTime, plural } from "../api/contract/words.ts";
import { formatTimeSpan } from "../core/unit/values.ts";
import type { ViewContext } from "./actions.ts";
import { type Address, formatAddress } from "./address.ts";

/** Nothing is drawn for false, null and undefined. */
export type Children = ComponentChildren | readonly Children[];

/** Attributes by name. `on...` are listeners; `key` identifies siblings that may be reordered. */
export type Props = Readonly<
  Record<
    string,
    string | number | boolean | undefined | { readonly width: string } | ((event: Event) => void)
  >
>;

/** `h("p", { class: "note" }, "text")` */
export const h = (tag: string, props: Props = {}, ...inner: readonly Children[]): VNode =>
  createElement(tag, props as object, ...(inner as readonly ComponentChildren[])) as VNode;

/** Renders the children into `parent`, changing only what differs. */
export const draw = (parent: Element, ...inner: readonly Children[]): void =>
  render(inner as ComponentChildren, parent);

export const title = (words: string, style?: string): VNode =>
  h("h1", { tabindex: -1, key: "title", class: style }, words);

export const soft = (...inner: readonly Children[]): VNode => h("span", { class: "soft" }, inner);
export const line = (...inner: readonly Children[]): VNode => h("span", { class: "line" }, inner);

export const bar = (condition: Condition, share: number): VNode =>
  h(
    "span",
    { class: "bar", "aria-hidden": "true" },
    h("span", { class: condition, style: { width: `${Math.min(100, 100 * share)}%` } }),
  );

/** The first `max` items, and the number of the others. */
export const listOf = (items: readonly Children[], max = 3): Children => [
  items.slice(0, max).map((item, at) => [at > 0 && ", ", item]),
  items.length > max && ` and ${plural(items.length - max, "other")}`,
];

/** Each condition has its own shape, so that it can be recognized without color. */
export const mark = (condition: Condition): VNode =>
  h("span", { class: `mark ${condition}`, "aria-hidden": "true" });

export const state = (condition: Condition, words: string): VNode =>
  h("span", { class: `state ${condition}` }, mark(condition), words);

export const stateMark = ({ condition, words }: Shown): VNode => state(condition, words);

export const unitLink = (name: string, label: string = name): VNode =>
  h("a", { class: "name", href: formatAddress("unit", name) }, label);

export const machineLink = (machine: MachineRef): VNode =>
  h("a", { class: "name", href: formatAddress("machine", machine.id) }, callMachine(machine));

/** A link to a machine, with its state unless it is ready. */
export function machineWithState({ live }: ViewContext, id: string): Children {
  const machine = live.cluster.machines.get(id);
  if (!machine) return "a removed machine";

  const shown = showMachine(machine);
  return [machineLink(machine), shown.condition === "well" ? null : [" ", stateMark(shown)]];
}

/** `3 min ago`, with the exact time as a tooltip. */
export const ago = (atMs: number, nowMs: number): VNode =>
  h(
    "time",
    { datetime: new Date(atMs).toISOString(), title: clockTime(atMs, nowMs) },
    `${formatTimeSpan(Math.max(0, nowMs - atMs))} ago`,
  );

export const time = (atMs: number, nowMs: number): VNode =>
  h("time", { datetime: new Date(atMs).toISOString() }, clockTime(atMs, nowMs));

/** A line of a timeline. */
export const step = (when: Children, ...inner: readonly Children[]): VNode =>
  h("li", {}, when, h("div", {}, inner));

export const card = (props: Props, heading: Children, more: Children, ...inner: readonly Children[]): VNode =>
  h("section", props, h("div", { class: "head" }, h("h2", {}, heading), more), ...inner);

export const section = (heading: string, more: Children, ...inner: readonly Children[]): VNode =>
  card({ key: heading }, heading, more, ...inner);

/** The first cell of a row is its heading. A narrow screen shows only the first `narrow` columns. */
export function table(
  name: string,
  narrow: number,
  headings: readonly Children[],
  rows: readonly (readonly Children[])[],
): VNode {
  const cells = (row: readonly Children[], scope: string): VNode =>
    h(
      "tr",
      {},
      row.map((cell, at) => {
        const isHeading = scope === "col" || at === 0;
        return h(isHeading ? "th" : "td", { scope: isHeading && scope, class: at >= narrow && "wide" }, cell);
      }),
    );

  return h(
    "table",
    { key: name, class: name },
    h("thead", {}, cells(headings, "col")),
    h(
      "tbody",
      {},
      rows.map((row) => cells(row, "row")),
    ),
  );
}

/** A filter is kept in the address, without an entry in the browser's history. */
export function setQuery({ address }: ViewContext, change: Address["query"]): void {
  history.replaceState(null, "", formatAddress(address.place, "", { ...address.query, ...change }));
  dispatchEvent(new HashChangeEvent("hashchange"));
}

export const searchBar = (context: ViewContext, label: string, more?: Children): VNode =>
  h(
    "search",
    { class: "filters", key: "filters" },
    h("input", {
      type: "search",
      value: context.address.query["q"] ?? "",
      placeholder: label,
      "aria-label": label,
      autocomplete: "off",
      spellcheck: false,
      oninput: ({ target }) => setQuery(context, { q: (target as HTMLInputElement).value }),
    }),
    more,
  );

/** A definition list. Empty values are omitted. */
export const facts = (each: Readonly<Record<string, Children>>): VNode =>
  h(
    "dl",
    { class: "facts" },
    ...Object.entries(each).flatMap(([name, value]) =>
      value === null || value === undefined || value === false || value === ""
        ? []
        : [h("div", { key: name }, h("dt", {}, name), h("dd", {}, value))],
    ),
  );

export const eventWords = ({ live }: ViewContext, { message, text = message }: EventView): string =>
  withoutIds(text, live.cluster.machines);

export const eventList = (context: ViewContext, events: readonly EventView[]): VNode =>
  h(
    "ol",
    { class: "events", key: "events" },
    events.map((event) =>
      h(
        "li",
        { key: event.id ?? `${event.index} ${event.message}` },
        time(event.at, context.nowMs),
        h("span", {}, isFailure(event) && [mark("trouble"), " "], eventWords(context, event)),
      ),
    ),
  );

/** The last `count` events, newest first. */
export const latestEvents = (context: ViewContext, events: readonly EventView[], count = 20): VNode =>
  eventList(context, events.slice(-count).reverse());

/** The number of rows that a list shows at first, and adds each time the user scrolls to its end. */
const ROWS = 100;

/** The list that is shown, and how many rows of it. */
let shown = { list: "", count: ROWS };

/** Returns the rows up to the scroll position. The count is reset when `list` changes. */
export function rowsOf<T>(
  list: string,
  all: readonly T[],
  redraw: () => void,
): { rows: readonly T[]; more: Children } {
  if (shown.list !== list) shown = { list, count: ROWS };
  const left = all.length - shown.count;
  if (left <= 0) return { rows: all, more: null };

  const grow = () => {
    shown = { list, count: shown.count + ROWS };
    redraw();
  };

  const more = h("button", { class: "more", type: "button", onclick: grow }, `Show more (${left} remaining)`);
  return { rows: all.slice(0, shown.count), more };
}
