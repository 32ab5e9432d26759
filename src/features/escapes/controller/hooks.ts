// A process that uses a unit's data or ports from outside its cgroup is not stopped with the unit. The leader therefore
// searches the machines for such processes from time to time, and refuses a move that one would block.

import { isDeepStrictEqual } from "node:util";
import type { ControllerHooks } from "../../../core/leader/hooks.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import type { MovingUnits } from "../../../core/leader/planned-moves.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import { hasClaims } from "../../../core/lease/claims.ts";
import { placementsByMachine } from "../../../core/schedule/move.ts";
import { sleep } from "../../../util/clock.ts";
import { FlotillaError } from "../../../util/error.ts";
import { isForeign } from "../decisions.ts";
import { describeEscapes, type Escape } from "../state.ts";
import { watchSecondRuns } from "./second-runs.ts";

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    readonly escapes: EscapeWatch;
  }
}

interface EscapeWatch extends LeaderComponent {
  /** Undefined if none is known. */
  of(unit: string): Escape[] | undefined;
}

interface Search {
  readonly nextMs: number;
  readonly found: readonly Escape[];
  /** Those that the previous search found too. A hook or a health check may write for a moment. */
  readonly confirmed: readonly Escape[];
}

const INTERVAL_MS = 20_000;
const RECHECK_MS = 3_000;

/** Searches each machine that has claims. The first search waits too, because a new leader has more urgent work. */
function watchEscapes(leader: Leader): EscapeWatch {
  const { view, clock, controllers, watchers } = leader;
  const searches = new Map<string, Search>();
  const secondRuns = watchSecondRuns(leader);
  const queue = createQueue<Search>(leader, {
    backoffMs: [INTERVAL_MS, 4 * INTERVAL_MS],
    decide: (machine) => {
      const last = searches.get(machine);
      if (!last) return {};

      const againMs = last.nextMs - clock.now();
      return againMs > 0 ? { againMs } : { task: last };
    },
    perform: async (machine, last) => {
      const { link, units } = controllers.get(machine) ?? {};
      const claiming = [...(units?.units() ?? [])].filter((unit) => hasClaims(units?.of(unit).dropIn));
      const found = link && claiming.length > 0 ? await link.findEscapes(claiming) : [];

      const confirmed = found.filter(({ unit, cgroup }) =>
        last.found.some((one) => one.unit === unit && one.cgroup === cgroup),
      );

      const nextMs = clock.now() + (found.length > 0 ? RECHECK_MS : INTERVAL_MS);
      if (claiming.length > 0) searches.set(machine, { nextMs, found, confirmed });
      else searches.delete(machine);

      if (!isDeepStrictEqual(confirmed, last.confirmed)) {
        watchers.touch([...last.confirmed, ...confirmed].map(({ unit }) => unit));
      }
    },
  });

  return {
    look: (units) => {
      secondRuns.look(units);

      for (const unit of units) {
        const machine = view.homeOf(unit) ?? "";
        if (searches.has(machine) || !hasClaims(controllers.get(machine)?.units?.of(unit).dropIn)) continue;

        searches.set(machine, { nextMs: clock.now() + INTERVAL_MS, found: [], confirmed: [] });
        queue.look([machine]);
      }
    },
    end: () => {
      queue.end();
      secondRuns.end();
    },
    of: (unit) => {
      const own = searches.get(view.homeOf(unit) ?? "")?.confirmed.filter((one) => one.unit === unit);
      const all = [...(own ?? []), ...secondRuns.of(unit)];
      return all.length > 0 ? all : undefined;
    },
  };
}

/** A unit is not released while such a process runs, so it would stay down. @throws FlotillaError `move-refused` */
async function refuseForeignProcesses(
  { view, clock, controllers }: Leader,
  moving: MovingUnits,
): Promise<void> {
  for (const { machine, units: placed } of placementsByMachine(view, moving.units)) {
    const { link, units } = controllers.get(machine) ?? {};
    const claiming = placed.map(({ unit }) => unit).filter((unit) => hasClaims(units?.of(unit).dropIn));
    if (!link || claiming.length === 0) continue;

    const first = (await link.findEscapes(claiming)).filter((one) => isForeign(view.catalog, one));
    if (first.length === 0) continue;

    await sleep(clock, RECHECK_MS);

    const lasting = (await link.findEscapes(claiming)).filter(({ pid }) =>
      first.some((one) => one.pid === pid),
    );
    if (lasting[0]) {
      throw new FlotillaError(
        "move-refused",
        `cannot move ${lasting[0].unit}; nothing was stopped: ${describeEscapes(lasting)}`,
        {
          hint: `end that process on ${view.state.machines.get(machine)?.address ?? machine}, and repeat the command`,
        },
      );
    }
  }
}

export const hooks: ControllerHooks = {
  prepareMove: (leader, moving) => refuseForeignProcesses(leader, moving).then(() => ({})),
  controllers: [{ name: "escapes", watches: ["units"], create: watchEscapes }],
};
