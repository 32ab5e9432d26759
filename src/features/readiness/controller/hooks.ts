// Few people run `flotillactl ready` after every change. The leader therefore makes the same checks by itself, at
// intervals and after changes, and reports a service that could not fail over as a problem. The pauses grow with the
// cost of a check.

import type { Controller, ControllerHooks } from "../../../core/leader/hooks.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { createQueue } from "../../../core/leader/queue.ts";
import { mapInTurns } from "../../../core/leader/requests/turns.ts";
import { nestedMountsOf } from "../../containers/scripts/pinned-mounts.ts";
import { specOf } from "../../datasets/decisions/spec.ts";
import { updateObstacles } from "../decisions/obstacles.ts";
import { certainCheckOf, onlyLinks, withoutLinks } from "../decisions/start.ts";
import { refuseFailingStarts } from "./refusal.ts";
import { createSlicer, surveyFailovers, surveyStarts } from "./survey.ts";

const INTERVAL_MS = 120_000;

/** The interval while there is an obstacle. */
const RECHECK_MS = 30_000;

/** A release or a failover consists of many changes, and should not compete with the check. */
const AFTER_CHANGE_MS = 15_000;

/** The pause after a check is at least this multiple of its processor time. */
const PAUSE_FACTOR = 200;

/** An allowance for the processor time that the SSH commands for one machine take. */
const MACHINE_COST_MS = 20;

export const shortestPauseMs = (busyMs: number, machines: number): number =>
  PAUSE_FACTOR * (busyMs + MACHINE_COST_MS * machines);

/** Checks all failovers at intervals, and after changes of machines, standbys and units. */
function followReadiness(leader: Leader): Controller {
  const { view, clock, watchers } = leader;
  const { state } = view;
  const keys = ["check of failovers"];
  let dueMs = clock.now() + AFTER_CHANGE_MS;
  let earliestMs = dueMs;
  let surveyedHomes = new Map<string, string>();

  const queue = createQueue<"check">(leader, {
    backoffMs: [RECHECK_MS, INTERVAL_MS],
    decide: () => {
      const againMs = Math.ceil(Math.max(dueMs, earliestMs) - clock.now());
      return againMs > 0 ? { againMs } : { task: "check" };
    },
    perform: async () => {
      dueMs = clock.now() + INTERVAL_MS;
      const slicer = createSlicer(leader);
      const homes = new Map([...state.placements].map(([unit, { machine }]) => [unit, machine]));
      const found = await surveyFailovers(leader, slicer);

      earliestMs = clock.now() + shortestPauseMs(slicer.busyMs(), state.machines.size);
      if (!found) return;

      const before = view.failoverObstacles;
      view.failoverObstacles = updateObstacles(before, found, clock.now());
      surveyedHomes = homes;
      dropOutdatedObstacles();
      if (view.failoverObstacles.size > 0) dueMs = Math.min(dueMs, clock.now() + RECHECK_MS);
      watchers.touch([...(before?.keys() ?? []), ...view.failoverObstacles.keys()]);
    },
  });

  queue.look(keys);

  // An obstacle describes the loss of one machine, so it is dropped when its service leaves that machine.
  const dropOutdatedObstacles = (): void => {
    const known = [...(view.failoverObstacles ?? [])];
    const current = known.filter(([unit]) => view.homeOf(unit) === surveyedHomes.get(unit));
    if (current.length < known.length) {
      view.failoverObstacles = new Map(current);
    }
  };

  // Most changes of a unit only record a snapshot.
  const summaries = new Map<string, string>();

  const noteChange = (unit: string): boolean => {
    const record = state.units.get(unit);
    if (!record) return summaries.delete(unit);

    const summary = [
      record.hash,
      record.desired,
      view.homeOf(unit),
      state.newestData.get(unit)?.copy?.machine,
    ].join();

    const isChanged = summaries.get(unit) !== summary;
    summaries.set(unit, summary);
    return isChanged;
  };

  return {
    changed: ({ units, machines }) => {
      dropOutdatedObstacles();
      const changed = [...[...units].filter(noteChange), ...machines];
      if (changed.length === 0 || dueMs <= clock.now() + AFTER_CHANGE_MS) return;

      dueMs = clock.now() + AFTER_CHANGE_MS;
      queue.look(keys);
    },
    end: queue.end,
  };
}

/** A service may get a standby as soon as it runs on a new machine, so the candidates are inspected while it starts. */
function inspectForStandbys(leader: Leader): Controller {
  const { state, catalog } = leader.view;
  const homes = new Map<string, string>();
  const arrived = new Set<string>();

  const queue = createQueue<string[]>(leader, {
    decide: () => (arrived.size > 0 ? { task: [...arrived].flatMap(catalog.group) } : {}),
    perform: async (_, units) => {
      arrived.clear();
      await surveyStarts(leader, units);
    },
  });

  return {
    changed: ({ units }) => {
      for (const unit of units) {
        const home = state.placements.get(unit)?.machine;
        if (home === undefined) {
          homes.delete(unit);
        } else if (home !== homes.get(unit)) {
          homes.set(unit, home);
          if (catalog.get(unit) && specOf(catalog, unit).standby) arrived.add(unit);
        }
      }

      queue.look(["check of standbys"]);
    },
    end: queue.end,
  };
}

export const hooks: ControllerHooks = {
  controllers: [
    { label: "readiness", create: followReadiness },
    { label: "standbyCandidates", create: inspectForStandbys },
  ],
  prepareMove: async (leader, { to, running }, allowed) => {
    if (allowed === "failover") return {};

    const checks = (
      await mapInTurns(
        leader,
        running,
        (unit) => certainCheckOf(leader.view, unit, nestedMountsOf(leader.view, unit)) ?? [],
      )
    ).flat();

    const byMachine = new Map([[to, checks.map(withoutLinks)]]);
    for (const check of checks.map(onlyLinks).filter(({ needs }) => needs.length > 0)) {
      const home = leader.view.homeOf(check.unit) ?? to;
      byMachine.set(home, [...(byMachine.get(home) ?? []), check]);
    }

    if (checks.length > 0) {
      await refuseFailingStarts(leader, byMachine, "move-refused", () => "choose another machine");
    }

    return {};
  },
};
