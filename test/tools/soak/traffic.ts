// The visitors of both sites. They reach the applications only through the proxies.
import { readFileSync } from "node:fs";
import { openSite, problemsOf, startLoad } from "../../e2e/fixtures/web-load.ts";
import type { Rig } from "../rig/rig.ts";
import { proxyHosts, urlOf } from "./clients.ts";
import { judgeRequests, type WebRequest } from "./rules.ts";

const REQUESTS_PER_S = 10;

export type Traffic = ReturnType<typeof startTraffic>;

export function startTraffic(rig: Rig) {
  const addresses = proxyHosts(rig).map(({ address }) => address);
  const sites = (["web", "shop"] as const).map((application) => ({
    application,
    ask: openSite({ url: urlOf(application), addresses }),
  }));

  const ended: WebRequest[] = [];
  const load = startLoad(REQUESTS_PER_S, async (id) => {
    const { application, ask } = sites[id % sites.length]!;

    // The server closes the connection of some GETs, which tempts a proxy to repeat them.
    const isAborted = id % 11 === 0;
    const path = `/${id}${isAborted ? "/abort" : ""}`;
    let body: string | undefined;

    try {
      ({ body } = await ask(path, isAborted || id % 5 < 2 ? undefined : { id }));
    } catch (error) {
      if (!isAborted) throw new Error(`${urlOf(application)}${path}: ${error}`);
    } finally {
      ended.push({ application, path, body });
    }
  });

  return {
    stop: load.stop,
    /** The violations among the requests that have ended since the last call. */
    takeViolations: () => {
      const log = readFileSync(`${rig.storage.directory}/requests`, { encoding: "utf8", flag: "a+" });
      return judgeRequests(ended.splice(0), log.split("\n"));
    },
    /** Runs `act`, and returns the errors of the requests that were sent meanwhile. */
    failuresDuring: async (act: () => Promise<unknown>) => {
      void load.take();
      await act();
      return problemsOf(await load.take());
    },
  };
}
