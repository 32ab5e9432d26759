import { withWording } from "../../core/cluster/event-kinds.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import { supports } from "../../core/format.ts";
import { beforeFormat8, beforeFormat11, textsBeforeFormat8 } from "./earlier-wording.ts";

export const hooks: StateHooks = {
  // Before format 11, an event is stored with the sentence that members of earlier releases derive from the same entry.
  storedEvent: (state, event) =>
    supports(state, "event-fields")
      ? event
      : withWording(event, supports(state, "reworded-events") ? beforeFormat11 : beforeFormat8),
  storedTexts: (state) => (supports(state, "reworded-events") ? {} : textsBeforeFormat8),
};
