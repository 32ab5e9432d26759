// Each stop, restart and release is carried out once, also if the leader changes meanwhile. The replicated state has
// the requests, numbered by generation, and the machine has a note of the last one that reached it. Comparing the two
// gives the request that is still open.

import type { RequestKind, UnitRequests } from "../cluster/unit-requests.ts";
import type { RequestNote } from "../machine/probes/inventory.ts";

export interface OpenRequest {
  readonly kind: RequestKind;
  readonly generation: number;
}

/** The notes on a machine that concern the requests for one unit. */
export interface Notes {
  readonly request?: RequestNote | undefined;
  /** The generation of Flotilla's last start. It satisfies all earlier requests, except a deferred stop. */
  readonly started: number | undefined;
  readonly deferredStop?: number | undefined;
  readonly reloaded?: number | undefined;
}

/** A stop makes an earlier restart unnecessary, and a restart does the work of a start. */
const precedence: readonly RequestKind[] = ["stop", "restart", "start"];

/** The generation up to which all requests have been carried out. */
function completedGeneration({ request, started = 0 }: Notes): number {
  const isUnderWay = request?.invocation !== undefined;
  const noted = (request?.generation ?? 0) - Number(isUnderWay);

  return Math.max(noted, started);
}

/** The request that the machine has to carry out next. */
export function openRequest(requests: UnitRequests | undefined, notes: Notes): OpenRequest | undefined {
  if (requests === undefined) {
    return undefined;
  }

  const completed = completedGeneration(notes);

  for (const kind of precedence) {
    const generation = requests[kind] ?? 0;

    if (generation > completed || (kind === "stop" && generation === notes.deferredStop)) {
      return { kind, generation };
    }
  }

  return undefined;
}

/** The note that all of these requests have been carried out. */
export function completionNote(requests: UnitRequests | undefined, notes: Notes): RequestNote {
  const generations = precedence.map((kind) => requests?.[kind] ?? 0);

  return { generation: Math.max(notes.request?.generation ?? 0, ...generations) };
}

/** The generation of a reload that the machine has yet to carry out. It has a note of its own, because it serves no other request. */
export function openReload(requests: UnitRequests | undefined, notes: Notes): number | undefined {
  const { reload = 0 } = requests ?? {};

  return reload > Math.max(notes.reloaded ?? 0, notes.started ?? 0) ? reload : undefined;
}
