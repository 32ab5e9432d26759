import type { PlacementRefs } from "../../../../src/core/cluster/command.ts";
import type { ClusterState } from "../../../../src/core/cluster/state.ts";
import type { DelayClass } from "../../../../src/core/lease/paths.ts";
import type { Proof } from "../../../../src/core/lease/proof.ts";

/** What one boot of a machine has by its lease, at any time. */
export interface Tenure {
  readonly bootId: string;
  /** The default class comes first. */
  classes(): readonly ClassTenure[];
  /** How long its guards may take from then on until nothing is left. */
  stopMs(): number;
}

interface ClassTenure {
  readonly delayS: DelayClass;
  /** Units that may be started there while the lease is held, each since a generation of it. */
  readonly gates: ReadonlyMap<string, number>;
  /** What is left of the lease by the clock of the machine, in milliseconds: below 0 once it is over, -Infinity before the first. */
  readonly leftMs: number;
}

/** Compares what machines hold with what their cluster believes, long before anything comes of a difference. */
export interface Tenures {
  began(machine: string, tenure: Tenure): void;
  ended(machine: string): void;
  /** A gate is opened there, late or while the lease target is up. */
  opened(machine: string, unit: string, isLeaseActive: boolean): void;
  /** What a cluster knows by now. */
  agreed(state: ClusterState): void;
  /** `confirmedAtMs`: when the last round began that confirmed the leader. */
  renewed(machine: string, cluster: string, confirmedAtMs: number): void;
  /** A cluster gives up units there, for this reason. */
  released(held: PlacementRefs, cluster: string, proof: Proof["kind"] | "confirm-dead"): void;
}

/** The slowest that a machine's clock may be, and the steps that it counts in. */
const slowest = 0.9;
const stepMs = 10;

export function createTenures(about: {
  now(): number;
  object(violation: string): void;
  isAwake(machine: string): boolean;
  ownerOf(machine: string, bootId: string): string | undefined;
}): Tenures {
  const { now, object, isAwake, ownerOf } = about;
  const tenures = new Map<string, Tenure>();
  const states = new Map<string, ClusterState>();

  /** The gates that a fence closes: it looks at none that is opened after it, where nothing can start by then. */
  const held = new Set<string>();

  /** What it has left is more than anybody counts on who counts from `sinceMs` on (lease.md, rules 2 and 17). */
  const checkTerm = (machine: string, cluster: string, sinceMs: number): void => {
    const [tenure, record] = [tenures.get(machine), states.get(cluster)?.machines.get(machine)];
    if (!tenure || !record || ownerOf(machine, tenure.bootId) !== cluster) return;

    const { leaseInForce, granted, hold } = record;

    // What is granted for a planned pause is confirmed by being agreed on.
    const grantedMs = Math.max(granted?.termMs ?? 0, hold?.termMs ?? 0);
    const mostMs = Math.max(grantedMs, leaseInForce.ttlMs - (now() - sinceMs) * slowest);
    for (const { delayS, leftMs } of tenure.classes()) {
      const delayMs = delayS === undefined ? (leaseInForce.failoverDelayMs ?? 0) : delayS * 1000;
      const overMs = leftMs - mostMs - delayMs - 2 * stepMs;
      if (overMs > 0) {
        object(`${machine} has a lease that ends ${overMs.toFixed()} ms later than ${cluster} counts on`);
      }
    }
  };

  /** Whatever a timer, a socket or a person starts there runs under the lease (rule 11). */
  const checkGates = (machine: string, cluster: string): void => {
    const [tenure, placements] = [tenures.get(machine), states.get(cluster)?.placements];

    // What comes late may be over by then.
    if (!tenure || !placements || !isAwake(machine)) return;

    for (const unit of tenure
      .classes()
      .flatMap(({ gates, leftMs }) => (leftMs > 0 ? [...gates.keys()] : []))) {
      if (placements.get(unit)?.machine !== machine) {
        object(`${cluster} renews ${machine}, where ${unit} can be started, which is not placed there`);
      }
    }
  };

  return {
    began: (machine, tenure) => void tenures.set(machine, tenure),
    ended: (machine) => void tenures.delete(machine),
    opened: (machine, unit, isLeaseActive) => {
      const own = tenures
        .get(machine)
        ?.classes()
        .find(({ gates }) => gates.has(unit));

      if (isLeaseActive && (own?.leftMs ?? 0) > 0) held.add(`${machine} ${unit}`);
      else held.delete(`${machine} ${unit}`);
    },
    agreed: (state) => {
      states.set(state.cluster, state);
      for (const machine of state.machines.keys()) checkTerm(machine, state.cluster, now());
    },
    renewed: (machine, cluster, confirmedAtMs) => {
      checkTerm(machine, cluster, confirmedAtMs);
      checkGates(machine, cluster);
    },
    released: ({ machine, bootId, units }, cluster, proof) => {
      const tenure = tenures.get(machine);
      if (tenure?.bootId !== bootId || (ownerOf(machine, bootId) ?? cluster) !== cluster) return;

      const classes = tenure.classes();
      const state = states.get(cluster);

      // A unit is bound by the class of its gate. Without delays and holds, the bound also covers what has no gate.
      const record = state?.machines.get(machine);
      const isPlain = !record?.hold && !record?.leaseInForce.failoverDelayMs;
      const counted = classes.filter(
        ({ delayS, gates }) => (delayS === undefined && isPlain) || units.some(({ unit }) => gates.has(unit)),
      );

      const earlyMs = Math.max(...counted.map(({ leftMs }) => leftMs)) + tenure.stopMs();
      if (proof === "lease-bound" && earlyMs > 0) {
        object(`${cluster} counts the lease of ${machine} as over ${earlyMs.toFixed()} ms too early`);
      }

      if (!isAwake(machine)) return;

      for (const { unit, generation } of units) {
        const isOpen = classes.some(
          ({ gates }) => (gates.get(unit) ?? Number.POSITIVE_INFINITY) <= generation,
        );

        if (isOpen && (proof !== "lease-bound" || held.has(`${machine} ${unit}`))) {
          object(`${unit} can still be started on ${machine} when it is released (${proof})`);
        }
      }
    },
  };
}
