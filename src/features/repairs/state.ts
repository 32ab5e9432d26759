// A repair reserves the placement of a service that is down for one command. The service keeps its gate and its lease, but cannot
// start. See docs/internals/guard.md.

import {
  type ApplyContext,
  type Command,
  decision,
  done,
  type PlacementRefs,
  refused,
  request,
} from "../../core/cluster/command.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import { arePlacementsCurrent, placementsChanged, startAgain } from "../../core/cluster/placements.ts";
import type { Answer, ClusterState } from "../../core/cluster/state.ts";

export interface Repair {
  /** Chosen by the client. The command's transient unit is named after it. */
  readonly id: string;
  /** `running`: the command may run. `saving`: it may not, and its writes are being replicated. */
  readonly phase: "running" | "saving";
  /** The service and the units that it requires. A restart of any of them would kill the command. */
  readonly units: readonly string[];
}

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** By service. A repair never outlives the service's placement. */
    readonly repairs: Map<string, Repair>;
  }
}

export const describeRepair = (unit: string, { phase }: Pick<Repair, "phase">): string =>
  phase === "running"
    ? `flotillactl run or cp is using ${unit}, which cannot start or move until that command ends`
    : `${unit} cannot start or move until the writes of flotillactl run or cp are saved`;

const underWay = (unit: string, repair: Repair): Answer =>
  refused("repair-under-way", describeRepair(unit, repair));

interface Reference {
  readonly unit: string;
  readonly id: string;
}

interface Begin extends Reference {
  /** The placements of the service and of its requirements. */
  readonly held: PlacementRefs;
  /** The service and the units that systemd stops with it. Their next starts wait for the end of the repair. */
  readonly again: readonly string[];
}

function begin(ctx: ApplyContext, { unit, id, held: placed, again }: Begin): Answer {
  const { state } = ctx;
  const units = placed.units.map((one) => one.unit);
  if (!arePlacementsCurrent(state, placed)) return placementsChanged(placed);
  if (units.some((one) => state.moves.has(one))) {
    return refused("units-moving", `${unit} is moving to another machine; repeat the command afterwards`);
  }

  // A rollback would interrupt the command.
  const unverified = units.find((one) => state.units.get(one)?.trial);
  if (unverified !== undefined) {
    return refused(
      "rollout-under-way",
      `a new revision of ${unverified} is being verified; wait for the result, or run flotillactl stop ${unverified}`,
    );
  }

  for (const [other, repair] of state.repairs) {
    if (units.includes(other) || repair.units.includes(unit)) return underWay(other, repair);
  }

  startAgain(ctx, again);
  state.repairs.set(unit, { id, phase: "running", units });
  ctx.changes.units.add(unit);
  return done();
}

/** Withdraws the permission of the unit's command, if it has one. */
function endCommand({ state, changes }: ApplyContext, unit: string): void {
  const repair = state.repairs.get(unit);
  if (repair?.phase !== "running") return;

  state.repairs.set(unit, { ...repair, phase: "saving" });
  changes.units.add(unit);
}

function save(ctx: ApplyContext, { unit, id }: Reference): Answer {
  if (ctx.state.repairs.get(unit)?.id === id) endCommand(ctx, unit);
  return done();
}

/** The idempotency key of `repair-end`, under which any leader finds the problems for the client. */
export const outcomeKey = (id: string): string => `repair-end/${id}`;

/** `problems` say why writes were not saved. */
function end(
  { state, changes }: ApplyContext,
  { unit, id, problems }: Reference & { readonly problems: readonly string[] },
): Answer {
  if (state.repairs.get(unit)?.id === id) state.repairs.delete(unit);
  changes.units.add(unit);
  return done(problems);
}

function interferes(command: Command, unit: string, { phase, units }: Repair): boolean {
  const includesService = (placed: PlacementRefs): boolean => placed.units.some((one) => one.unit === unit);
  const restarts = (names: readonly string[]): boolean => names.some((name) => units.includes(name));
  if (command.kind === "move") return command.from.some(includesService);
  if (phase === "saving") return false;

  switch (command.kind) {
    case "submit":
    case "set-desired":
      return restarts(command.again);
    case "rollout-begin":
      return restarts(command.plan.units);
    case "renew-generation":
      return includesService(command.held);
    default:
      return false;
  }
}

const commands = {
  "repair-begin": request(begin),
  "repair-save": request(save),
  "repair-end": decision(end),
};

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

function refuseCommand({ repairs }: ClusterState, command: Command): Answer | undefined {
  for (const [unit, repair] of repairs) if (interferes(command, unit, repair)) return underWay(unit, repair);
  return undefined;
}

export const hooks: StateHooks = {
  initial: () => ({ repairs: new Map() }),
  commands,
  refuseCommand,
  requested: (ctx, record, desired) => {
    if (desired !== "launched") endCommand(ctx, record.name);
    return record;
  },
  restarted: endCommand,
  released: ({ state }, { unit }) => void state.repairs.delete(unit),
  destroyed: ({ state }, unit) => void state.repairs.delete(unit),
  restored: () => ({ repairs: new Map() }),
};
