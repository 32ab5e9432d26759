import type { ServedCluster } from "../api/served.ts";

/** The unit's next job lasts until the function is called with which this resolves. */
export const holdJob = ({ machines }: ServedCluster, name: string) =>
  new Promise<() => void>((onBegin) => {
    let isHeld = false;
    for (const { link, become } of Object.values(machines)) {
      for (const verb of ["start", "restart", "stop"] as const) {
        const original = link[verb];
        link[verb] = async (unit) => {
          if (unit === name && !isHeld) {
            isHeld = true;
            become(unit, verb === "stop" ? "deactivating" : "activating");
            await new Promise<void>(onBegin);
          }

          return original(unit);
        };
      }
    }
  });
