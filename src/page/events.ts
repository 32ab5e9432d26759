// The web UI's list of the cluster's events.

import type { VNode } from "preact";
import { searchFor } from "../api/client/conditions.ts";
import { keywordsOf } from "../api/client/event-kinds.ts";
import { clockTime } from "../api/contract/words.ts";
import type { ViewContext } from "./actions.ts";
import { formatAddress } from "./address.ts";
import { eventList, eventWords, h, rowsOf } from "./pieces.ts";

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

  const search = ({ target }: Event) => {
    history.replaceState(null, "", formatAddress("events", "", { q: (target as HTMLInputElement).value }));
    dispatchEvent(new HashChangeEvent("hashchange"));
  };

  return [
    h("h1", { tabindex: -1, key: "title" }, "Events"),
    h(
      "search",
      { class: "filters", key: "filters" },
      h("input", {
        type: "search",
        value: text,
        placeholder: "Search",
        "aria-label": "Search events",
        oninput: search,
      }),
    ),
    rows.length > 0 ? eventList(context, rows) : h("p", {}, "No matching events."),
    h("div", { key: "more" }, more),
  ];
}
