// The web UI's list of the cluster's events.

import type { VNode } from "preact";
import type { ViewContext } from "./actions.ts";
import { formatAddress } from "./address.ts";
import { eventLine, h, rowsOf } from "./pieces.ts";

export function eventsView({ live, address, nowMs, redraw }: ViewContext): readonly VNode[] {
  const text = address.query["q"] ?? "";
  const words = text.toLowerCase().split(/\s+/);
  const isFound = (line: string) => words.every((word) => line.toLowerCase().includes(word));

  const found = live.events
    .filter((event) => isFound(`${event.kind} ${event.text ?? event.message}`))
    .reverse();

  const { rows, more } = rowsOf(`events ${text}`, found, redraw);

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
    h(
      "ol",
      { class: "events", key: "events" },
      rows.map((event) => eventLine(event, nowMs)),
    ),
    h("div", { key: "more" }, more),
  ];
}
