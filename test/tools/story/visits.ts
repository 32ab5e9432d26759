import { observe, type Visit } from "../demo/observing.ts";
import type { stores } from "../demo/store.ts";
import type { Rig } from "../rig/rig.ts";
import { headline, until } from "./telling.ts";

/** Counts visits in the table of a database, whose data directory is this one on each machine; resolves once some are counted. */
export async function watchVisits({ machines }: Rig, store: keyof typeof stores, dataDirectory: string) {
  headline("Visits are counted in a table, each committed before the next");
  const visits: Visit[] = [];
  const observer = observe(
    {
      find: { by: "knocking", addresses: machines.map(({ address }) => address) },
      ...{ store, dataDirectory },
      machines: machines.map(({ machineId }) => machineId),
    },
    (visit) => visits.push(visit),
  );

  await until("visits are counted", () => visits.length > 100);
  return { visits: visits as readonly Visit[], observer };
}
