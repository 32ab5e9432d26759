import type { MachineLink } from "../../machine/link.ts";
import { wantedOn } from "../../reconcile/wanted.ts";
import { definitionOn } from "../../schedule/definitions.ts";
import type { LeaderContext } from "../context.ts";
import { describeUpstreams, isUpstreamOf, type UpstreamFacts } from "../decisions/upstreams.ts";
import { createQueue, type Part } from "../queue.ts";

/** Tells the units with Upstream= where to send their clients. Without a leader they keep the last list. */
export interface Upstreams extends Part {
  lookAtMachines(): void;
  /** Whether a proxy has yet to receive its current list. A proxy whose reload fails does not count. */
  isBusy(): boolean;
  /** Whether the proxy has to wait for its list before it starts on the machine. */
  isAwaited(unit: string, machine: string): boolean;
}

/** The result of a first health check is not always reported as a change. */
const RECHECK_MS = 50;

export function createUpstreams(
  context: LeaderContext,
  facts: UpstreamFacts,
  onProgress: () => void,
): Upstreams {
  const { view, controllers } = context;
  const proxies = new Set<string>();
  const written = new Map<string, { readonly link: MachineLink; readonly text: string }>();

  const keys = (): string[] =>
    [...proxies].flatMap((unit) => {
      const machines = view.catalog.globals.has(unit)
        ? [...controllers.keys()]
        : [view.homeOf(unit) ?? []].flat();
      return machines.map((machine) => `${unit} ${machine}`);
    });
  /** The update that a proxy lacks on a machine. */
  const updateOf = (key: string) => {
    const [unit = "", machine = ""] = key.split(" ");
    const [link, last] = [controllers.get(machine)?.link, written.get(key)];
    const upstreams = definitionOn(view, unit, machine)?.flotilla.upstreams ?? [];
    if (!link || upstreams.length === 0 || wantedOn(view, machine, unit).kind === "absent") return undefined;
    const { text, isFinal } = describeUpstreams(facts, upstreams);
    return last?.link === link && last.text === text ? undefined : { unit, link, text, isFinal };
  };
  const queue = createQueue<NonNullable<ReturnType<typeof updateOf>>>(context, {
    decide: (key) => {
      const update = updateOf(key);
      if (!update) onProgress();
      return !update ? {} : update.isFinal ? { task: update } : { againMs: RECHECK_MS };
    },
    perform: async (key, { unit, link, text }) => {
      written.delete(key);
      await link.setUpstreams(unit, text);
      written.set(key, { link, text });
    },
    onProblem: onProgress,
  });
  const isDue = (key: string): boolean => updateOf(key) !== undefined && queue.problem(key) === undefined;
  // The health checks and the rollouts must have seen the change first.
  const lookAtAll = (): void => void (proxies.size > 0 && queueMicrotask(() => queue.look(keys())));
  return {
    look: (units) => {
      const names = [...units];
      for (const name of names) {
        if (view.catalog.get(name)?.flotilla.upstreams.length) proxies.add(name);
        else proxies.delete(name);
      }
      const upstreams = [...proxies].flatMap((proxy) => view.catalog.get(proxy)?.flotilla.upstreams ?? []);
      if (names.some((name) => proxies.has(name) || upstreams.some((one) => isUpstreamOf(one, name))))
        lookAtAll();
    },
    lookAtMachines: lookAtAll,
    isBusy: () => keys().some(isDue),
    isAwaited: (unit, machine) => proxies.has(unit) && isDue(`${unit} ${machine}`),
    end: queue.end,
  };
}
