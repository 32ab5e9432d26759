// A leader is a set of controllers that exist for one Raft term. `lead` creates those of the core and of the features,
// and tells each about the units, machines or members that change. Nothing in their memory survives the term: the next
// leader starts again from the replicated state. context.ts has what the controllers share.

import pLimit, { type LimitFunction } from "p-limit";
import type { Command } from "../cluster/command.ts";
import type { Answer } from "../cluster/state.ts";
import { hooksOf, indexInOrder } from "../feature.ts";
import { createView } from "../schedule/view.ts";
import { parseUnit } from "../unit/unit.ts";
import { createBacklog } from "./backlog.ts";
import { type Clients, createClients } from "./clients.ts";
import { createContext, type LeaderContext, type LeaderOptions } from "./context.ts";
import { takeoverInMs } from "./decisions/machine-loss.ts";
import { decideCapacity } from "./decisions/reports.ts";
import { followFailovers } from "./failed-starts.ts";
import { createFencing, type Fencing, findSignOfLife } from "./fencing.ts";
import { followChanges } from "./follow-changes.ts";
import type { Controller, ControllerDefinition, ControllerHooks, WatchSubject } from "./hooks.ts";
import { type MachineController, syncControllers } from "./machines/controller.ts";
import { cleanRemovedMachines } from "./machines/removed-machines.ts";
import { createRenewals, type Renewals } from "./machines/renewals.ts";
import { createHandover, followFormat, followMemberKeys, type Handover } from "./members.ts";
import { createPlacer, type Placer } from "./placer.ts";
import { createPlannedMoves, followDepartures, type PlannedMoves } from "./planned-moves.ts";
import { agreeOn, createQueue } from "./queue.ts";
import { createReachabilityCheck, type ReachabilityCheck } from "./reachability.ts";
import { followRemovals } from "./removals.ts";
import { createStartOrder, type StartOrder } from "./start-order.ts";
import { followHolds, takeOverLostMachines } from "./takeovers.ts";
import { createWatchers, type Watchers } from "./watchers.ts";

/** The work of a leader during one Raft term. Features add their controllers to this interface. */
export interface Leader
  extends LeaderContext,
    Handover,
    Pick<LeaderOptions, "consensus" | "replica" | "operate"> {
  /** Runs requests one at a time, so that each check holds until its command is applied. */
  readonly inTurn: LimitFunction;
  readonly clients: Clients;
  readonly watchers: Watchers;
  readonly startOrder: StartOrder;
  readonly renewals: Renewals;
  readonly placer: Placer;
  readonly fencing: Fencing;
  readonly reachability: ReachabilityCheck;
  readonly plannedMoves: PlannedMoves;
  /** Milliseconds until one unit or all units of a suspect machine may be taken over; undefined: it is not suspect. */
  takeoverInMs(machine: string, unit?: string): number | undefined;
  /** Asks all members to probe a machine. Returns why it may be alive; undefined: no member reaches it. */
  signOfLife(machine: string): Promise<string | undefined>;
  end(): void;
}

const readyIn = (leader: Leader) => (id: string) => leader.controllers.get(id)?.phase === "ready";

const coreControllers: readonly ControllerDefinition[] = [
  { name: "renewals", create: createRenewals },
  {
    name: "placer",
    create: (leader) =>
      createPlacer(leader, (unit, machine) => leader.controllers.get(machine)?.settle(unit)),
  },
  {
    name: "fencing",
    watches: ["machines"],
    create: (leader) => createFencing({ context: leader, operate: leader.operate, isReady: readyIn(leader) }),
  },
  {
    name: "reachability",
    watches: ["machines"],
    create: (leader) => {
      const { replica, consensus, watchers } = leader;
      const isReady = readyIn(leader);

      const onChecked = (machines: readonly string[]): void => {
        watchers.touchMachines(machines);

        // A service may have waited for one of them.
        leader.placer.consider([], true);
      };

      return createReachabilityCheck({ context: leader, replica, consensus, isReady, onChecked });
    },
  },
  { name: "plannedMoves", create: createPlannedMoves },
  { label: "failovers", watches: ["units"], create: followFailovers },
  { label: "departures", watches: ["units"], create: followDepartures },
  { label: "maintenanceMode", watches: ["machines", "members"], create: followHolds },
  {
    label: "takeovers",
    watches: ["machines"],
    create: (leader) => createQueue(leader, takeOverLostMachines(leader)),
  },
  {
    label: "capacity",
    watches: ["machines"],
    create: (leader) => createQueue(leader, agreeOn(leader, decideCapacity)),
  },
  { label: "memberKeys", watches: ["machines"], create: followMemberKeys },
  { label: "format", watches: ["members"], create: followFormat },
  { label: "removals", watches: ["machines"], create: followRemovals },
  { label: "removedMachines", create: (leader) => cleanRemovedMachines(leader, leader.replica) },
];

/** Starts the work of a leader. Call it after an entry of its own term was committed and applied here, and after `raiseToFloor`. */
export function lead(options: LeaderOptions): Leader {
  const { replica, consensus, epoch, log } = options;
  const { state } = replica;
  const machines = new Map<string, MachineController>();
  const running: { readonly controller: Controller; readonly watches: readonly WatchSubject[] }[] = [];

  const notify = (subject: WatchSubject, keys: Iterable<string>): void => {
    const all = [...keys];
    for (const { controller, watches } of running) {
      if (watches.includes(subject)) controller.look?.(all, subject);
    }
  };

  const onUnits = (units: readonly string[]): void => {
    watchers.touch(units);
    follower.finishDepartures();
    notify("units", units);
    leader.startOrder.look(units);
  };

  const onMachine = (id: string): void => {
    watchers.invalidate();
    watchers.touchMachines([id]);
    notify("machines", [id]);
  };

  const onMembers = (): void =>
    notify(
      "members",
      consensus.members().map(({ id }) => id),
    );

  const end = (): void => {
    for (const stop of stopListening) stop();
    for (const part of [follower, ...running.map(({ controller }) => controller), watchers]) part.end();
    for (const machine of machines.values()) machine.end();
    log("notice", `stepped down as leader of term ${epoch}`);
  };

  const leader = createLeader(options, machines, createBacklog(options.clock, onUnits), end);
  const { watchers } = leader;

  // This comes first, so that a controller with a listener of its own finds the view up to date.
  const stopListening = [
    replica.onChange((changes) => {
      // A leader never receives a snapshot, so it never sees "all".
      if (changes === "all") return;

      watchers.invalidate();
      follower.changed(changes);
      notify("machines", changes.machines);
      for (const { controller } of running) controller.changed?.(changes);
      leader.observed(changes.units);
    }),
  ];

  for (const { name, create, watches = [] } of controllerDefinitions()) {
    const controller = create(leader);
    if (name) Object.assign(leader, { [name]: controller });
    running.push({ controller, watches });
  }

  stopListening.push(consensus.onMembers(onMembers));

  const syncMachines = syncControllers(leader, machines, {
    onAway: (id) => {
      // Its units may have counted as unobserved until now.
      if (state.machines.get(id)?.status === "up") {
        leader.observed([...leader.view.placedOn(id), ...leader.view.catalog.globals]);
      }

      onMachine(id);
      leader.reachability.away(id);
    },
    onRenewable: (controller) => {
      leader.renewals.now(controller);
      onMachine(controller.machine);
    },
  });

  const follower = followChanges({ context: leader, placer: leader.placer, watchers, syncMachines });

  syncMachines(state.machines.keys());
  leader.placer.consider(state.units.keys(), false);
  notify("machines", state.machines.keys());
  notify("units", state.units.keys());
  onMembers();
  log("notice", `became leader in term ${epoch}`);

  return leader;
}

export function controllerDefinitions(): ControllerDefinition[] {
  const positionOf = ({ name, label }: ControllerDefinition): number =>
    indexInOrder("controllers", name ?? label) ?? Number.MAX_SAFE_INTEGER;

  const ofFeatures = hooksOf("controller").flatMap(({ controllers = [] }) => controllers);
  return [...coreControllers, ...ofFeatures].sort((a, b) => positionOf(a) - positionOf(b));
}

/** Creates a leader without its controllers, which `lead` adds. */
function createLeader(
  options: LeaderOptions,
  controllers: LeaderContext["controllers"],
  observed: LeaderContext["observed"],
  end: () => void,
): Leader {
  const { consensus, replica, operate, epoch } = options;
  const view = createView(replica.state, parseUnit);
  const hooks = hooksOf("controller");

  const firstOf = (ask: (feature: ControllerHooks) => string | undefined): string | undefined =>
    hooks.reduce<string | undefined>((found, feature) => found ?? ask(feature), undefined);

  const startOrder = createStartOrder(
    { view, controllers, clock: options.clock, isUndecided: (unit) => leader.placer.isUndecided(unit) },
    (unit) => firstOf((feature) => feature.restartsAfter?.(leader, unit)),
    (...step) => firstOf((feature) => feature.awaitedDelivery?.(leader, ...step)),
  );

  const handover = (): Handover => createHandover(leader, consensus, leader.renewals);
  const context = createContext(options, { view, controllers, order: startOrder, observed });
  const clients = createClients();

  const propose = (command: Command, key?: string): Promise<Answer> => {
    for (const feature of hooks) feature.beforeProposal?.(leader, command);
    return context.propose(command, key);
  };

  const proposeChecked = async (command: Command, key: string): Promise<Answer> => {
    clients.expectWaiting(key);
    for (const feature of hooks) feature.checkProposal?.(leader, command, key);
    return propose(command, key);
  };

  const leader = {
    ...context,
    ...{ consensus, replica, operate, startOrder, clients, end },
    // Further commands of a request have keys of their own, so a change that has begun is completed.
    propose: (command, key) =>
      key === undefined || view.state.answers.has(key) ? propose(command, key) : proposeChecked(command, key),
    watchers: createWatchers(epoch),
    inTurn: pLimit(1),
    signOfLife: async (machine) =>
      view.state.machines.has(machine) ? findSignOfLife(leader, machine) : undefined,
    takeoverInMs: (machine, unit) => takeoverInMs(leader.situation(), machine, unit),
    pause: (termMs) => handover().pause(termMs),
    handOver: (to) => handover().handOver(to),
  } as Leader;

  return leader;
}
