import { createDatasets } from "../../features/datasets/controller/datasets.ts";
import { type Care, createCare } from "../../features/health/controller/care.ts";
import { createDrains, type Drains } from "../../features/maintenance/controller/drains.ts";
import { createReboots, type Reboots } from "../../features/maintenance/controller/reboots.ts";
import {
  awaitedDelivery,
  createReleases,
  followMachines,
  type Releases,
} from "../../features/rollouts/controller/releases.ts";
import { createTrials } from "../../features/rollouts/controller/trials.ts";
import { createVolumes } from "../../features/volumes/controller/volumes.ts";
import { limitConcurrency } from "../../util/concurrency.ts";
import { createView, type View } from "../schedule/view.ts";
import { parseUnit } from "../unit/unit.ts";
import { createBacklog } from "./backlog.ts";
import { createContext, type LeaderContext, type LeaderOptions } from "./context.ts";
import { decideCapacity, decideFormat } from "./decisions/reports.ts";
import { takeoverInMs } from "./decisions/takeover.ts";
import { createFencing, type Fencing, findHearer } from "./fencing/fencing.ts";
import { takeOverLostMachines } from "./fencing/give-up.ts";
import { followMaintenance } from "./fencing/maintenance.ts";
import { followChanges } from "./follow-changes.ts";
import { keepMachines, type MachineController } from "./machines/controller.ts";
import { cleanRemovedMachines } from "./machines/removed-machines.ts";
import { createRenewals } from "./machines/renewals.ts";
import { createHandover, type Handover } from "./members/handover.ts";
import { createKeyWatch } from "./members/member-keys.ts";
import { createReachabilityCheck, type ReachabilityCheck } from "./members/reachability-check.ts";
import { createPlannedMoves, type PlannedMoves } from "./moves/planned-moves.ts";
import { createPlacer, type Placer } from "./placement/placer.ts";
import { createStartOrder, type StartOrder } from "./placement/start-order.ts";
import type { Propose } from "./propose.ts";
import { agreeOn, createQueue, type Part } from "./queue.ts";
import type { Situation } from "./situation.ts";
import { createWatchers, type Watchers } from "./watchers.ts";

/** The work of a leader during one Raft term. */
export interface Leader extends Care, Handover, Releases {
  readonly epoch: number;
  readonly view: View;
  readonly propose: Propose;
  /** Runs orders one after the other, so that each check holds until its command is applied. */
  readonly inTurn: ReturnType<typeof limitConcurrency>;
  readonly clock: LeaderOptions["clock"];
  readonly log: LeaderOptions["log"];
  readonly placer: Placer;
  /** Milliseconds until one unit or all units of a suspect machine may be taken over; undefined: it is not suspect. */
  takeoverInMs(machine: string, unit?: string): number | undefined;
  readonly reachability: ReachabilityCheck;
  readonly fencing: Fencing;
  readonly watchers: Watchers;
  readonly plannedMoves: PlannedMoves;
  readonly drains: Drains;
  readonly reboots: Reboots;
  readonly startOrder: StartOrder;
  readonly controllers: ReadonlyMap<string, MachineController>;
  /** Asks all members whether they hear a machine. The answer says why it is not dead; undefined: nobody hears it. */
  hearer(machine: string): Promise<string | undefined>;
  /** What decisions read, as it is now. */
  situation(): Situation;
  end(): void;
}

/** Starts the work of a leader. Call it after an entry of its own term was committed and applied here. */
export function lead(options: LeaderOptions): Leader {
  const { replica, consensus, epoch, log, operate } = options;
  const { state } = replica;
  const watchers = createWatchers(epoch);
  const controllers = new Map<string, MachineController>();
  const view = createView(state, parseUnit);
  const restartsAfter = (unit: string): string | undefined => care.replicaSets.restartsAfter(unit);
  const startOrder = createStartOrder(view, controllers, restartsAfter, (...step) =>
    awaitedDelivery(releases, ...step),
  );
  const observed = createBacklog(options.clock, (changed) => {
    watchers.touch(changed);
    follower.sendOff();
    notify([...perUnit, startOrder], changed);
  });
  const context = createContext(options, { view, controllers, order: startOrder, observed });

  const isReady = (id: string) => controllers.get(id)?.phase === "ready";
  const placer = createPlacer(context, (unit, machine) => controllers.get(machine)?.settle(unit));
  const fencing = createFencing({ context, operate, isReady });
  const onLooked = watchers.touchMachines;
  const reachability = createReachabilityCheck({ context, replica, consensus, isReady, onLooked });
  const plannedMoves: PlannedMoves = createPlannedMoves(context, watchers, () => care);
  const drains = createDrains(context, plannedMoves, watchers);
  const care = createCare(context, plannedMoves);
  const trials = createTrials({ ...context, placer, ...care }, watchers);
  const releases: Releases = createReleases({ ...context, placer, ...care }, () => leader);
  const renewals = createRenewals(context);
  const reboots = createReboots({ context, consensus, drains, care, renewals });
  const datasets = createDatasets(context);
  const perUnit = [...Object.values({ ...care, ...releases }), datasets, trials, createVolumes(context)];
  const perMachine = [
    ...[fencing, care.copyPlaces, datasets, reboots, followMaintenance(context), followMachines(releases)],
    createQueue(context, takeOverLostMachines(context)),
    createQueue(context, agreeOn(context, decideCapacity)),
    createKeyWatch(context, consensus),
  ];
  const format = followFormat(context, consensus);

  const onMachine = (id: string): void => {
    watchers.stir();
    watchers.touchMachines([id]);
    notify(perMachine, [id]);
  };
  const keep = keepMachines(context, controllers, {
    onAway: (id) => {
      onMachine(id);
      reachability.away(id);
    },
    onRenewable: (controller) => {
      renewals.now(controller);
      onMachine(controller.machine);
    },
  });
  const follower = followChanges({ context, placer, watchers, keep });
  const stopListening = [
    replica.onChange((changes) => {
      // A leader never receives a snapshot, so it never sees "all".
      if (changes === "all") return;
      watchers.stir();
      follower.changed(changes);
      notify(perMachine, changes.machines);
      drains.changed(changes);
      observed(changes.units);
      // A trial must know all its units at once.
      trials.look(changes.units);
    }),
    consensus.onMembers(() => format.look(["format"])),
    follower.end,
  ];
  keep(state.machines.keys());
  placer.consider(state.units.keys(), false);
  notify(perMachine, state.machines.keys());
  notify(perUnit, state.units.keys());
  format.look(["format"]);
  log("notice", `became leader in term ${epoch}`);

  const parts = { placer, fencing, reachability, plannedMoves, drains, reboots, watchers, ...care };
  const others = [...perUnit, ...perMachine, format, renewals, cleanRemovedMachines(context, replica)];
  const leader: Leader = {
    ...{ epoch, view, controllers, startOrder, log, clock: options.clock, ...parts, ...releases },
    ...{ propose: context.propose, situation: context.situation, inTurn: limitConcurrency(1) },
    hearer: async (machine) => (state.machines.has(machine) ? findHearer(context, machine) : undefined),
    takeoverInMs: (machine, unit) => takeoverInMs(context.situation(), machine, unit),
    ...createHandover(context, consensus, renewals),
    end: () => {
      for (const stop of stopListening) stop();
      for (const part of new Set([...Object.values(parts), ...others, ...controllers.values()])) part.end();
      log("notice", `stepped down as leader of term ${epoch}`);
    },
  };
  return leader;
}

const followFormat = (context: LeaderContext, consensus: LeaderOptions["consensus"]): Part =>
  createQueue(
    context,
    agreeOn(context, () => decideFormat(context.view.state.format, consensus.members())),
  );

/** Tells parts of the leader that these units or machines have changed. */
function notify(parts: readonly { look(keys: Iterable<string>): void }[], keys: Iterable<string>): void {
  const all = [...keys];
  for (const part of parts) part.look(all);
}
