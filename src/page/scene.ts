import { includes, type Role } from "../core/cluster/token.ts";
import type { Address } from "./address.ts";
import type { Live } from "./live.ts";

/** What a view is drawn from. */
export interface Scene {
  readonly live: Live;
  readonly address: Address;
  readonly nowMs: number;
  /** Draws again soon, because something that no message tells has changed. */
  redraw(): void;
}

export const may = ({ live }: Scene, role: Role): boolean => includes(live.role, role);
