import { type ComponentChildren, createElement, render, type VNode } from "preact";
import type { MachineRef } from "../api/contract/common.ts";
import type { EventView } from "../api/contract/member.ts";
import { formatTimeSpan } from "../core/unit/values.ts";
import { formatAddress } from "./address.ts";
import { callMachine, clockTime } from "./names.ts";
import type { Condition } from "./status.ts";

/** An element with its contents, as it is to be shown. */
export type Shape = VNode;
/** What may stand in the contents of an element; nothing is drawn for false, null and undefined. */
export type Inner = ComponentChildren | readonly Inner[];

/** Attributes by name; `on...` are listeners; `key` tells neighbours apart that may change places. */
export type Props = Readonly<
  Record<
    string,
    string | number | boolean | undefined | { readonly width: string } | ((event: Event) => void)
  >
>;

/** `h("p", { class: "note" }, "text")` */
export const h = (tag: string, props: Props = {}, ...inner: readonly Inner[]): Shape =>
  createElement(tag, props as object, ...(inner as readonly ComponentChildren[])) as Shape;

/** Makes the contents of an element these, and touches only what is different. */
export const draw = (parent: Element, ...inner: readonly Inner[]): void =>
  render(inner as ComponentChildren, parent);

// Small pieces that several views have.

/** A shape for each standing, beside its word: colours alone tell nothing to some people. */
export const mark = (standing: Condition): Shape =>
  h("span", { class: `mark ${standing}`, "aria-hidden": "true" });

export const state = (standing: Condition, words: string): Shape =>
  h("span", { class: `state ${standing}` }, mark(standing), words);

export const unitLink = (name: string): Shape =>
  h("a", { class: "name", href: formatAddress("unit", name) }, name);

export const machineLink = (machine: MachineRef): Shape =>
  h("a", { class: "name", href: formatAddress("machine", machine.id) }, callMachine(machine));

/** `3 min ago`, with the time itself for those who point at it. */
export const ago = (atMs: number, nowMs: number): Shape =>
  h(
    "time",
    { datetime: new Date(atMs).toISOString(), title: clockTime(atMs, nowMs) },
    `${formatTimeSpan(Math.max(0, nowMs - atMs))} ago`,
  );

export const time = (atMs: number, nowMs: number): Shape =>
  h("time", { datetime: new Date(atMs).toISOString() }, clockTime(atMs, nowMs));

export const section = (title: string, more: Inner, ...inner: readonly Inner[]): Shape =>
  h("section", { key: title }, h("div", { class: "head" }, h("h2", {}, title), more), ...inner);

/** Names and what is known of them; what is nothing is left out. */
export const facts = (each: Readonly<Record<string, Inner>>): Shape =>
  h(
    "dl",
    { class: "facts" },
    ...Object.entries(each).flatMap(([name, value]) =>
      value === null || value === undefined || value === false || value === ""
        ? []
        : [h("div", { key: name }, h("dt", {}, name), h("dd", {}, value))],
    ),
  );

/** The event without ids of machines that have a name before them. */
export const wordsOf = ({ message, text = message }: EventView): string =>
  text.replaceAll(/ \([0-9a-f]{32}(, [^)]*)?\)/g, "");

export const eventLine = (event: EventView, nowMs: number): Shape =>
  h(
    "li",
    { key: event.id ?? `${event.index} ${event.message}` },
    time(event.at, nowMs),
    h("span", {}, wordsOf(event)),
  );

/** So many of the last events, the newest first. */
export const latestEvents = (events: readonly EventView[], count: number, nowMs: number): Shape =>
  h(
    "ol",
    { class: "events" },
    events
      .slice(-count)
      .reverse()
      .map((event) => eventLine(event, nowMs)),
  );

/** How many rows a list begins with, and how many more it gets when its end comes into sight. */
const ROWS = 100;
/** The list that is shown, and how many rows of it. */
let shown = { list: "", count: ROWS };

/** The rows as far as somebody has scrolled. `list` names the list: another one begins anew. */
export function rowsOf<T>(
  list: string,
  all: readonly T[],
  redraw: () => void,
): { rows: readonly T[]; more: Inner } {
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
