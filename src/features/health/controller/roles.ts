// Some services, such as Redis with Sentinel, choose their own primary. For each unit with Role=, this controller keeps
// asking which roles it has, so that DNS can answer for a name such as `master.redis`. The answers stay in the leader's
// memory.

import type { Placement } from "../../../core/cluster/state.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import { isKnownDown, runningPlacement } from "../decisions/health.ts";
import type { UnitRole } from "../options.ts";

/** Asks units with Role= which of their roles they have now. The units decide that among themselves, so it is not recorded. */
export interface Roles extends LeaderComponent {
  /** Since when a unit has the role; undefined: it does not. `unknown`: there is no recent answer. */
  of(unit: string, role: string): Tenure | "unknown" | undefined;
}

export interface Tenure {
  /** By the leader's clock, in milliseconds. */
  readonly sinceMs: number;
}

/** The pause between two checks, and the longest time of one, in milliseconds. */
const INTERVAL_MS = 500;
const TIMEOUT_MS = 1_000;

/** An older answer is ignored, because the machine may be cut off. */
const SILENCE_MS_MAX = 2_000;

/** What one start of a unit has answered. */
interface Answers {
  readonly generation: number;
  readonly roles: readonly UnitRole[];
  /** The last answer about each role. Without `sinceMs` the unit did not have it. */
  readonly byRole: Map<string, { readonly sinceMs: number | undefined; readonly atMs: number }>;
  askedMs: number;
}

export function createRoles(context: LeaderContext): Roles {
  const { view, clock, controllers, situation } = context;
  const answers = new Map<string, Answers>();
  const rolesOf = (unit: string) => view.catalog.get(unit)?.flotilla.roles ?? [];

  const answersOf = (unit: string, { generation }: Placement): Answers | undefined => {
    const known = answers.get(unit);
    return known?.generation === generation && known.roles === rolesOf(unit) ? known : undefined;
  };

  const ask = async (machine: string, { byRole }: Answers, { name, check }: UnitRole): Promise<boolean> => {
    const result = await controllers.get(machine)?.link?.checkHealth(check, TIMEOUT_MS);
    const before = byRole.get(name);

    // A unit that does not answer may still have the role. If another one gets it meanwhile, that one's `sinceMs` is newer.
    if (!result || result.kind === "unable" || (result.kind === "bad" && result.isSilent)) return false;

    const sinceMs = result.kind === "good" ? (before?.sinceMs ?? clock.now()) : undefined;
    byRole.set(name, { sinceMs, atMs: clock.now() });
    return sinceMs !== before?.sinceMs;
  };

  const queue = createQueue<Placement>(context, {
    decide: (unit) => {
      const placement = rolesOf(unit).length > 0 ? runningPlacement(situation(), unit) : undefined;
      if (!placement) return {};

      const againMs = (answersOf(unit, placement)?.askedMs ?? -INTERVAL_MS) + INTERVAL_MS - clock.now();
      return againMs > 0 ? { againMs } : { task: placement };
    },
    perform: async (unit, placement) => {
      const { generation, machine } = placement;
      const roles = rolesOf(unit);
      const known = answersOf(unit, placement) ?? { generation, roles, byRole: new Map(), askedMs: 0 };
      answers.set(unit, known);

      const changes = await Promise.all(roles.map((role) => ask(machine, known, role)));
      known.askedMs = clock.now();
      if (changes.includes(true)) context.observed([unit]);
    },
  });

  return {
    look: (units) => {
      for (const unit of units) if (answers.has(unit) && isKnownDown(situation(), unit)) answers.delete(unit);
      queue.look(units);
    },
    of: (unit, role) => {
      if (!rolesOf(unit).some(({ name }) => name === role)) return undefined;

      const placement = view.state.placements.get(unit);
      if (!placement || isKnownDown(situation(), unit)) return undefined;

      const byRole = answersOf(unit, placement)?.byRole.get(role);
      if (
        !controllers.get(placement.machine)?.units ||
        !byRole ||
        clock.now() - byRole.atMs > SILENCE_MS_MAX
      ) {
        return "unknown";
      }

      return byRole.sinceMs === undefined ? undefined : { sinceMs: byRole.sinceMs };
    },
    end: queue.end,
  };
}
