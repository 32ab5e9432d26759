// The web UI's list of the cluster's events.

import type { VNode } from "preact";
import { searchFor } from "../api/client/conditions.ts";
import { keywordsOf } from "../api/client/event-kinds.ts";
import { clockTime } from "../api/contract/words.ts";
import type { ViewContext } from "./actions.ts";
import { eventList, eventWords, h, rowsOf, searchBar, title } from "./pieces.ts";

export function eventsView(context: ViewContext): readonly VNode[] {
  const { live, address, nowMs, redraw } = context;
  const text = address.query["q"] ?? "";
  const isFound = searchFor(text);
  const found = live.events.filter(
    (event) =>
      text === "" ||
      isFound(`${clockTime(event.at, nowMs)} ${keywordsOf(event)} ${eventWords(context, event)}`),
  );

  const { rows, more } = rowsOf(`events ${text}`, found.reverse(), redraw);

  return [
    title("Events"),
    searchBar(context, "Search events"),
    rows.length > 0 ? eventList(context, rows) : h("p", {}, "No matching events."),
    h("div", { key: "more" }, more),
  ];
}
