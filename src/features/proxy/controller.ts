// Whenever an instance starts, stops or changes its health, this controller gives each proxy its new list of addresses.
// A planned stop can wait until the proxies have dropped the instance and its requests have finished. decisions.ts
// computes the lists.

import { servingStatusOn } from "../../core/leader/decisions/status.ts";
import type { ControllerHooks, WatchSubject } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../core/leader/queue.ts";
import type { MachineLink } from "../../core/machine/link.ts";
import { wantedOn } from "../../core/reconcile/wanted.ts";
import { definitionOn } from "../../core/schedule/view.ts";
import { hasCode } from "../../util/error.ts";
import { DRAIN_MS } from "../rollouts/decisions/hooks.ts";
import { createPublicAddresses } from "./controller/public-addresses.ts";
import { createSiteChecks } from "./controller/sites.ts";
import {
  describeUpstreams,
  droppedUnits,
  listsUnit,
  type UpstreamFacts,
  type UpstreamFile,
} from "./decisions.ts";
import { isProxy, isUpstreamOf, usesAuthority } from "./options.ts";

declare module "../../core/leader/leader.ts" {
  interface Leader {
    readonly upstreams: Upstreams;
  }
}

/** What a start or stop can wait for. */
const delivery = "its upstreams";

/** Sends the proxies their lists of upstreams. Without a leader they keep the last list. */
interface Upstreams extends LeaderComponent {
  /** Whether a proxy has yet to receive its current list. A proxy whose reload fails does not count. */
  isBusy(): boolean;
  /** Whether a start on the machine has to wait: a proxy for its list, and an instance while it is draining. */
  isAwaited(unit: string, machine: string): boolean;
  /** Whether the unit runs there, and a proxy is about to drop it or has just done so. */
  isDraining(unit: string, machine: string): boolean;
  /** A unit with UpstreamTTL= whose clients may still use an earlier list. A new leader waits for the whole TTL again. */
  cachedBy(): string | undefined;
  /** The machines on which the proxy has rejected its current list, and still uses an older one. */
  outdatedOn(unit: string): readonly string[];
}

/** The result of a first health check is not always reported as a change. */
const RECHECK_MS = 50;

/** The units that the last update of a proxy dropped, and when their requests have had time to finish. */
interface Drain {
  readonly units: readonly string[];
  readonly untilMs: number;
}

const unitsIn = (drain: Drain | undefined, nowMs: number): readonly string[] =>
  drain && drain.untilMs > nowMs ? drain.units : [];

const factsOf = ({ view, controllers, healthChecks, rollouts, startOrder }: Leader): UpstreamFacts => ({
  view,
  machines: controllers,
  healthChecks,
  isWithdrawn: rollouts.isWithdrawn,
  isAwaitingTurn: startOrder.isAwaitingTurn,
});

/** The keys of the queue, `UNIT MACHINE`, for each machine that may run one of the proxies. */
const keysOf = ({ view, controllers }: Leader, proxies: Iterable<string>): string[] =>
  [...proxies].flatMap((unit) => {
    const machines = view.catalog.globals.has(unit)
      ? [...controllers.keys()]
      : [view.homeOf(unit) ?? []].flat();
    return machines.map((machine) => `${unit} ${machine}`);
  });

const hasUpstream = ({ view }: Leader, proxy: string, unit: string): boolean =>
  view.catalog.get(proxy)?.flotilla.upstreams.some((one) => isUpstreamOf(one, unit)) === true;

/** The internal CA that all proxies share. It is created on first use. */
async function ensureAuthority({ view: { state }, clock, propose }: Leader): Promise<string | undefined> {
  if (state.proxyAuthority === null) {
    const { createAuthority } = await import("../../util/certificates.ts");

    // Each proxy signs with an intermediate CA of its own.
    const { cert, key } = await createAuthority(
      `Flotilla proxies ${state.cluster}`,
      1,
      new Date(clock.wall()),
    );

    resultOf(await propose({ kind: "proxy-authority", pem: `${cert}\n${key}` }));
  }

  return state.proxyAuthority ?? undefined;
}

/** The file that a proxy was last given. The other fields are set when the proxy has accepted it. */
interface WrittenFile extends UpstreamFile {
  readonly link?: MachineLink;
  readonly hasAuthority?: boolean;
  readonly acceptedMs?: number;
}

/** `ageOf` is the time since a unit has accepted its current list, and negative until it has. */
function isCached(leader: Leader, unit: string, ageOf: (key: string) => number): boolean {
  const { catalog, state } = leader.view;
  const ttlMs = catalog.get(unit)?.flotilla.upstreamTtlMs;
  if (ttlMs === undefined || state.units.get(unit)?.desired !== "launched") return false;

  return keysOf(leader, [unit]).some((key) => ageOf(key) < ttlMs);
}

function createUpstreams(leader: Leader): Upstreams {
  const { view, controllers, clock, startOrder, watchers } = leader;
  const facts = factsOf(leader);
  const onProgress = (): void => queueMicrotask(() => startOrder.look([delivery]));
  const proxies = new Set<string>();
  const routed = new Set<string>();
  const written = new Map<string, WrittenFile>();
  const draining = new Map<string, Drain>();
  const drainingAt = (key: string): readonly string[] => unitsIn(draining.get(key), clock.now());
  const outdated = new Set<string>();

  const setOutdated = (key: string, isOutdated: boolean): void => {
    if (outdated.has(key) === isOutdated) return;

    if (isOutdated) outdated.add(key);
    else outdated.delete(key);

    watchers.touch([key.split(" ")[0] ?? ""]);
  };

  const isServed = (unit: string): boolean =>
    routed.has(unit) || [...proxies].some((proxy) => hasUpstream(leader, proxy, unit));

  const keys = (): string[] => keysOf(leader, proxies);

  /** The update that a proxy lacks on a machine. */
  const updateOf = (key: string) => {
    const [unit = "", machine = ""] = key.split(" ");
    const [link, last] = [controllers.get(machine)?.link, written.get(key)];
    const proxy = definitionOn(view, unit, machine);
    if (!link || !proxy || !isProxy(proxy) || wantedOn(view, machine, unit).kind === "absent") {
      return undefined;
    }

    const upstreams = describeUpstreams(facts, proxy, routed, last?.listed ?? new Set());
    const file = leader.publicAddresses.addTo(proxy, upstreams);
    const hasAuthority = usesAuthority(proxy);
    const isCurrent = last?.link === link && last.text === file.text && last.hasAuthority === hasAuthority;

    return isCurrent ? undefined : { unit, link, file, hasAuthority };
  };

  const queue = createQueue<NonNullable<ReturnType<typeof updateOf>>>(leader, {
    decide: (key) => {
      const update = updateOf(key);
      if (update) return update.file.isFinal ? { task: update } : { againMs: RECHECK_MS };

      setOutdated(key, false);
      onProgress();

      const againMs = (draining.get(key)?.untilMs ?? 0) - clock.now();
      return againMs > 0 ? { againMs } : {};
    },
    perform: async (key, { unit, link, file, hasAuthority }) => {
      const authority = hasAuthority ? await ensureAuthority(leader) : undefined;
      const units = [...drainingAt(key), ...droppedUnits(written.get(key), file)];
      written.set(key, file);
      draining.set(key, { units, untilMs: Number.POSITIVE_INFINITY });

      await link.setUpstreams(unit, file.text, authority).catch((error: unknown) => {
        setOutdated(key, hasCode(error, "reload-failed"));
        draining.delete(key);
        throw error;
      });

      setOutdated(key, false);
      written.set(key, { ...file, link, hasAuthority, acceptedMs: clock.now() });
      draining.set(key, { units, untilMs: units.length > 0 ? clock.now() + DRAIN_MS : 0 });
    },
    onProblem: onProgress,
  });

  const isDue = (key: string): boolean => updateOf(key) !== undefined && queue.problem(key) === undefined;

  const isToBeDropped = (unit: string, key: string): boolean => {
    const last = written.get(key);
    if (!listsUnit(last, unit) || queue.problem(key) !== undefined) return false;

    const update = updateOf(key);
    return update !== undefined && droppedUnits(last, update.file).includes(unit);
  };

  const isDraining = (unit: string, machine: string): boolean =>
    servingStatusOn(facts, unit, machine).state === "ready" &&
    keys().some((key) => drainingAt(key).includes(unit) || isToBeDropped(unit, key));

  const ageOf = (key: string): number =>
    updateOf(key) ? -1 : clock.now() - (written.get(key)?.acceptedMs ?? -Infinity);

  // The health checks and the rollouts must have seen the change first.
  const checkAll = (): void => void (proxies.size > 0 && queueMicrotask(() => queue.look(keys())));
  return {
    look: (changed, subject?: WatchSubject) => {
      const names = [...changed];
      if (subject === "machines") return void (names.length > 0 && checkAll());

      const wasRouted = names.some((name) => routed.has(name));
      for (const name of names) {
        const unit = view.catalog.get(name);
        if (isProxy(unit)) proxies.add(name);
        else proxies.delete(name);

        if (unit?.flotilla.routes.length) routed.add(name);
        else routed.delete(name);
      }

      if (wasRouted || names.some((name) => proxies.has(name) || isServed(name))) checkAll();
    },
    isBusy: () => keys().some(isDue),
    isAwaited: (unit, machine) =>
      (proxies.has(unit) && isDue(`${unit} ${machine}`)) || isDraining(unit, machine),
    isDraining,
    cachedBy: () => [...proxies].find((unit) => isCached(leader, unit, ageOf)),
    outdatedOn: (unit) => [...controllers.keys()].filter((machine) => outdated.has(`${unit} ${machine}`)),
    end: queue.end,
  };
}

export const hooks: ControllerHooks = {
  controllers: [
    { name: "publicAddresses", watches: ["units", "machines"], create: createPublicAddresses },
    { name: "upstreams", watches: ["units", "machines"], create: createUpstreams },
    { name: "sites", watches: ["units", "machines"], create: createSiteChecks },
  ],
  awaitedDelivery: ({ upstreams }, step, unit, machine) =>
    (step === "start" ? upstreams.isAwaited : upstreams.isDraining)(unit, machine) ? delivery : undefined,
};
