// A proxy can run and still have no valid certificate for a site. This controller makes a TLS handshake for each routed
// name with each proxy, at intervals, and keeps the faults for the views and alerts. It restarts and moves nothing.

import { isIP } from "node:net";
import { isDeepStrictEqual } from "node:util";
import { givenName } from "../../../core/cluster/machine-names.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { WatchSubject } from "../../../core/leader/hooks.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { describeError } from "../../../util/error.ts";
import { issuanceError, listeningAddress } from "../decisions/caddy-text.ts";
import { isExpiring } from "../decisions/expiry.ts";
import { launchedUnits, machinesOf, serves, sitesOf, sitesServedBy, updaterOf } from "../decisions/sites.ts";
import { describeVisitors } from "../decisions/visitors.ts";
import { isProxy, originOf, type Site } from "../options.ts";
import type { SiteFault } from "../routes/contract.ts";
import type { Handshake } from "../scripts/sites.ts";

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    readonly sites: SiteChecks;
  }
}

interface SiteChecks extends LeaderComponent {
  /** Undefined if all sites of the unit work. */
  faultsOf(unit: string): SiteFault[] | undefined;
  describeVisitors(machine: string): string[];
}

/** A proxy on one machine, and the results of its handshakes by origin. */
interface Target {
  readonly proxy: Unit;
  readonly machine: MachineRecord;
  readonly address: string;
  readonly isRunning: boolean;
  readonly link: MachineLink;
  readonly sites: ReadonlyMap<string, Site>;
  readonly results: Map<string, Result>;
}

type Fault = Omit<SiteFault, "origin">;

interface Result {
  readonly dueMs: number;
  readonly fault?: Fault;
  readonly failingSinceMs?: number;
  /** Caddy's reason, which outlasts its line in the log. */
  readonly cause?: string | undefined;
}

const INTERVAL_MS = 60_000;

/** With many names and proxies, the interval grows by this much for each handshake, which bounds the cost. */
const PAUSE_MS = 1_500;
const RETRIES_PER_INTERVAL = 30;

/** A first certificate or a restart may take this long. */
const ISSUANCE_MS = 30_000;

function faultIn(handshake: Handshake, proxy: Unit, wallMs: number): Fault | undefined {
  if ("error" in handshake) return { state: "failing", reason: handshake.error };

  const { validFromMs, validToMs } = handshake;

  // The expiry of a supplied certificate is one problem for all its names.
  if (proxy.flotilla.proxy?.certificate || !isExpiring(validFromMs, validToMs, wallMs)) return undefined;

  const date = new Date(validToMs).toISOString().slice(0, 10);
  return validToMs <= wallMs
    ? { state: "failing", reason: `the certificate expired on ${date}` }
    : { state: "expiring", reason: `the certificate expires on ${date}` };
}

/** Makes the handshakes that are due. A failed one is repeated at growing intervals. */
async function check({ clock }: Leader, target: Target, intervalMs: number): Promise<void> {
  const { proxy, address, link, sites, results } = target;
  const beganMs = clock.now();
  const closedPorts = new Map<number, Handshake>();
  let log: string | undefined;

  for (const [origin, site] of sites) {
    const last = results.get(origin);
    if (last && last.dueMs > beganMs) continue;

    const handshake = target.isRunning
      ? (closedPorts.get(site.port) ?? (await link.tryHandshake(address, site)))
      : { error: `${proxy.name} is not running`, isConnected: false };
    if ("error" in handshake && !handshake.isConnected) closedPorts.set(site.port, handshake);

    const fault = faultIn(handshake, proxy, clock.wall());
    if (!fault) {
      results.set(origin, { dueMs: beganMs + intervalMs });
      continue;
    }

    const failingSinceMs = last?.failingSinceMs ?? beganMs;
    const ageMs = beganMs - failingSinceMs;
    const isPending = fault.state === "failing" && ageMs < ISSUANCE_MS;
    let cause: string | undefined;

    try {
      if (!isPending && !closedPorts.has(site.port)) {
        log ??= await link.readIssuanceLog(proxy.name);
        cause = issuanceError(log, site.host) ?? last?.cause;
      }
    } catch (error) {
      log = "";
      cause = `cannot read the proxy's log: ${describeError(error)}`;
    }

    const dueMs =
      beganMs + Math.min(intervalMs, intervalMs / RETRIES_PER_INTERVAL + (isPending ? 0 : ageMs / 4));

    results.set(origin, {
      dueMs,
      failingSinceMs,
      cause,
      fault: isPending ? { ...fault, state: "pending" } : fault,
    });
  }
}

/** The worst result of a site, with the machines that share it. */
function summarize(origin: string, targets: readonly Target[]): Fault | undefined {
  const found = targets.flatMap(({ proxy, machine, results }) => {
    const result = results.get(origin);
    const fault = result
      ? result.fault
      : ({ state: "pending", reason: "it has not been checked yet" } as const);

    return fault
      ? { ...fault, cause: result?.cause, proxy: proxy.name, name: givenName(machine) ?? machine.address }
      : [];
  });

  const [worst] = ["failing", "expiring", "pending"].flatMap((state) =>
    found.filter((one) => one.state === state),
  );
  if (!worst) return undefined;

  const reasons = [
    ...new Set(found.filter(({ state }) => state === worst.state).map(({ reason }) => reason)),
  ];

  const namesWith = (reason: string) =>
    found.flatMap((one) => (one.reason === reason ? one.name : [])).sort();

  const parts = reasons.map((reason) => `on ${namesWith(reason).join(", ")}, ${reason}`);
  const failed = found.find((one) => one.cause);
  if (failed) {
    // Caddy's pause between orders grows to six hours.
    const remedy = `when that is corrected, flotillactl restart ${failed.proxy} orders the certificate at once`;
    parts.push(`Caddy: ${failed.cause}`, remedy);
  }

  return { state: worst.state, reason: parts.join("; ") };
}

/** The proxies on reachable machines, by `UNIT MACHINE`. Results last until a proxy starts or stops, or their route is removed. */
function findTargets(
  { view, controllers }: Leader,
  units: readonly Unit[],
  before: ReadonlyMap<string, Target>,
): Map<string, Target> {
  const targets = new Map<string, Target>();
  for (const proxy of units.filter(({ flotilla }) => flotilla.proxy)) {
    const served = sitesServedBy(proxy, units);
    const instances = machinesOf(view, proxy).flatMap((machine) => {
      const { link, units: observed } = controllers.get(machine.id) ?? {};
      if (!link || !observed) return [];

      return {
        machine,
        link,
        isRunning: ["active", "reloading"].includes(observed.of(proxy.name).active ?? ""),
      };
    });

    // The last address stays in DNS.
    const isWithdrawn = (host: string): boolean =>
      instances.some(({ isRunning }) => isRunning) && updaterOf(units, proxy, host) !== undefined;

    for (const { machine, link, isRunning } of instances) {
      const key = `${proxy.name} ${machine.id}`;
      const address = listeningAddress(proxy, machine) ?? "";

      // Caddy chooses the certificate of an IP address by the address at which it was reached.
      const testable = served.filter(({ host }) => address !== "" && (isIP(host) === 0 || host === address));
      const checked = testable.filter(({ host, isSecure }) => (isRunning ? isSecure : !isWithdrawn(host)));
      const sites = new Map(checked.map((site) => [originOf(site), site]));
      const last = before.get(key);
      const results = last?.isRunning === isRunning ? last.results : new Map<string, Result>();

      for (const origin of results.keys()) if (!sites.has(origin)) results.delete(origin);
      targets.set(key, { proxy, machine, address, isRunning, link, sites, results });
    }
  }

  return targets;
}

/** Makes a TLS handshake for each routed name with each proxy. */
export function createSiteChecks(leader: Leader): SiteChecks {
  const { view, clock, watchers } = leader;
  const names = new Set<string>();
  let targets = new Map<string, Target>();
  let proxies: readonly Unit[] = [];
  let faults = new Map<string, SiteFault[]>();

  const faultOf = (unit: Unit, site: Site): Fault | undefined => {
    if (!proxies.some((proxy) => serves(proxy, unit, site))) {
      return {
        state: "failing",
        reason: "no proxy serves it; docs/guides/ingress.md shows how to start one",
      };
    }

    const reachable = [...targets.values()].filter(({ proxy }) => serves(proxy, unit, site));

    // A lost machine or an unplaced proxy is a problem of its own.
    if (reachable.length === 0) return { state: "pending", reason: "its proxy is not running" };

    return summarize(
      originOf(site),
      reachable.filter(({ sites }) => sites.has(originOf(site))),
    );
  };

  const publish = (): void => {
    const before = faults;
    faults = new Map();

    for (const unit of launchedUnits(view, names)) {
      for (const [origin, site] of new Map(sitesOf(unit).map((one) => [originOf(one), one]))) {
        const fault = faultOf(unit, site);
        if (fault) faults.set(unit.name, [...(faults.get(unit.name) ?? []), { origin, ...fault }]);
      }
    }

    const changed = [...names].filter((name) => !isDeepStrictEqual(before.get(name), faults.get(name)));
    if (changed.length > 0) watchers.touch(changed);
  };

  const queue = createQueue<Target>(leader, {
    decide: (key) => {
      const target = targets.get(key);
      if (!target?.sites.size) return {};

      const times = [...target.sites.keys()].map(
        (origin) => target.results.get(origin)?.dueMs ?? clock.now(),
      );
      const againMs = Math.ceil(Math.min(...times) - clock.now());

      return againMs > 0 ? { againMs } : { task: target };
    },
    perform: async (_, target) => {
      const count = [...targets.values()].reduce((sum, { sites }) => sum + sites.size, 0);
      await check(leader, target, Math.max(INTERVAL_MS, count * PAUSE_MS));
      publish();
    },
  });

  /** Returns whether the unit matters, or did so before. */
  const track = (name: string): boolean => {
    const unit = view.catalog.get(name);
    if (!isProxy(unit) && !unit?.flotilla.routes.length) return names.delete(name);

    names.add(name);
    return true;
  };

  return {
    look: (changed, subject?: WatchSubject) => {
      if ([...changed].filter((name) => subject === "machines" || track(name)).length === 0) return;

      const units = launchedUnits(view, names);
      proxies = units.filter(({ flotilla }) => flotilla.proxy);
      targets = findTargets(leader, units, targets);
      publish();
      queue.look(targets.keys());
    },
    faultsOf: (unit) => faults.get(unit),
    describeVisitors: (machine) => describeVisitors(view, launchedUnits(view, names), machine),
    end: queue.end,
  };
}
