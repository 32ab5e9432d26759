import { FlotillaError } from "../../error.ts";
import type { MachineLink } from "../../machine/link.ts";
import { wantedOn } from "../../reconcile/wanted.ts";
import { definitionOn } from "../../schedule/definitions.ts";
import type { LeaderContext } from "../context.ts";
import {
  describeUpstreams,
  isProxy,
  isUpstreamOf,
  type UpstreamFacts,
  type UpstreamFile,
} from "../decisions/upstreams.ts";
import { createQueue, type Part } from "../queue.ts";

/** Tells the proxies where to send their clients. Without a leader they keep the last list. */
export interface Upstreams extends Part {
  lookAtMachines(): void;
  /** Whether a proxy has yet to receive its current list. A proxy whose reload fails does not count. */
  isBusy(): boolean;
  /** Whether the proxy has to wait for its list before it starts on the machine. */
  isAwaited(unit: string, machine: string): boolean;
  /** The machines on which the proxy has rejected its current list, and still uses an older one. */
  outdatedOn(unit: string): readonly string[];
}

/** The result of a first health check is not always reported as a change. */
const RECHECK_MS = 50;

export function createUpstreams(
  context: LeaderContext,
  facts: UpstreamFacts,
  onProgress: () => void,
  onOutdated: (unit: string) => void,
): Upstreams {
  const { view, controllers } = context;
  const proxies = new Set<string>();
  const routed = new Set<string>();
  /** The file that each proxy was last given; `link` is undefined unless the proxy has accepted it. */
  const written = new Map<string, UpstreamFile & { readonly link?: MachineLink }>();
  const outdated = new Set<string>();
  const noteOutdated = (key: string, isOutdated: boolean): void => {
    if (outdated.has(key) === isOutdated) return;
    if (isOutdated) outdated.add(key);
    else outdated.delete(key);
    onOutdated(key.split(" ")[0] ?? "");
  };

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
    const proxy = definitionOn(view, unit, machine);
    if (!link || !proxy || !isProxy(proxy) || wantedOn(view, machine, unit).kind === "absent")
      return undefined;
    const file = describeUpstreams(facts, proxy.flotilla, routed, last?.listed ?? new Set());
    return last?.link === link && last.text === file.text ? undefined : { unit, link, file };
  };
  const queue = createQueue<NonNullable<ReturnType<typeof updateOf>>>(context, {
    decide: (key) => {
      const update = updateOf(key);
      if (update) return update.file.isFinal ? { task: update } : { againMs: RECHECK_MS };
      noteOutdated(key, false);
      onProgress();
      return {};
    },
    perform: async (key, { unit, link, file }) => {
      written.set(key, file);
      await link.setUpstreams(unit, file.text).catch((error: unknown) => {
        noteOutdated(key, error instanceof FlotillaError && error.code === "reload-failed");
        throw error;
      });
      noteOutdated(key, false);
      written.set(key, { ...file, link });
    },
    onProblem: onProgress,
  });
  const isDue = (key: string): boolean => updateOf(key) !== undefined && queue.problem(key) === undefined;
  // The health checks and the rollouts must have seen the change first.
  const lookAtAll = (): void => void (proxies.size > 0 && queueMicrotask(() => queue.look(keys())));
  return {
    look: (units) => {
      const names = [...units];
      const wasRouted = names.some((name) => routed.has(name));
      for (const name of names) {
        const unit = view.catalog.get(name);
        if (isProxy(unit)) proxies.add(name);
        else proxies.delete(name);
        if (unit?.flotilla.routes.length && !unit.isTemplate) routed.add(name);
        else routed.delete(name);
      }
      const upstreams = [...proxies].flatMap((proxy) => view.catalog.get(proxy)?.flotilla.upstreams ?? []);
      const matters = (name: string): boolean =>
        proxies.has(name) || routed.has(name) || upstreams.some((one) => isUpstreamOf(one, name));
      if (wasRouted || names.some(matters)) lookAtAll();
    },
    lookAtMachines: lookAtAll,
    isBusy: () => keys().some(isDue),
    isAwaited: (unit, machine) => proxies.has(unit) && isDue(`${unit} ${machine}`),
    outdatedOn: (unit) => [...controllers.keys()].filter((machine) => outdated.has(`${unit} ${machine}`)),
    end: queue.end,
  };
}
