import type { Decision } from "../../../core/cluster/command.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import { isEmptied } from "../../maintenance/state/reboots.ts";
import { instancesOf, singleServiceOf } from "../options/primary.ts";
import type { ElectionRequest, ReplicaSetRecord } from "../state/replica-sets.ts";
import { epochOfLog, isConclusive, isInHistory, longestLogs, type SealedLog } from "../state/succession.ts";
import { whyFailOver } from "./failure.ts";
import { maySeal } from "./fence.ts";
import {
  activePlacement,
  connectionOf,
  isLaunched,
  isReverted,
  othersOf,
  reportOf,
  type SetSituation,
} from "./instances.ts";
import { plannedSwitchover } from "./switchover.ts";

/** An election before the leader has drawn the identity and the secret of new data. */
export type Request = Omit<ElectionRequest, "seed"> & {
  readonly seed?: NonNullable<ElectionRequest["seed"]>["from"];
};

export type SetTask =
  | { readonly do: "agree"; readonly command: Decision }
  | { readonly do: "elect"; readonly request: Request };

/** `note` says why the replica set has no primary. */
export interface SetVerdict extends Verdict<SetTask> {
  readonly note?: string | undefined;
}

const agree = (command: Decision): SetVerdict => ({ task: { do: "agree", command } });
const elect = (request: Request): SetVerdict => ({ task: { do: "elect", request } });

/** The next change to the record of a replica set. */
export function decideReplicaSet(now: SetSituation): SetVerdict {
  const { set, template } = now;
  const instances = instancesOf(template);
  const repair = instances.flatMap((unit) => seatChange(now, unit) ?? strayRestart(now, unit) ?? [])[0];
  if (repair) return agree(repair);
  if (!instances.some((unit) => isLaunched(now, unit))) return {};
  if (!set || set.phase === "new") return found(now);
  if (set.phase === "sealing") return chooseSuccessor(now, set);
  const report = reportOf(now, set.primary);
  if (set.phase === "promoting" && report?.role === "primary" && report.epoch === set.epoch)
    return agree({ kind: "replica-promoted", template, epoch: set.epoch });
  // No other instance has the new data yet.
  const failure = set.election?.seed ? {} : whyFailOver(now, set);
  if (failure.task !== undefined) return elect({ reason: failure.task });
  const planned = set.phase === "active" ? plannedSwitchover(now, set) : undefined;
  if (planned) return elect(planned);
  const problem = now.heard(set.primary ?? "")?.failure ?? report?.problem;
  const note =
    set.phase === "promoting" ? `promoting ${set.primary}${problem ? `: ${problem}` : ""}` : undefined;
  return { ...(failure.againMs === undefined ? {} : { againMs: failure.againMs }), note };
}

/** Records a new or reverted disk, and later that it has caught up (replica-sets.md, rules 5 and 8). */
function seatChange(now: SetSituation, unit: string): Decision | undefined {
  const { set, template } = now;
  const [placement, report] = [activePlacement(now, unit), reportOf(now, unit)];
  const directory = now.view.catalog.get(unit)?.flotilla.primary?.data.directory;
  if (!placement || !report || directory === undefined) return undefined;
  const seat = set?.seats[unit];
  const { machine } = placement;
  const change = (isJoining: boolean): Decision => ({
    kind: "replica-seat",
    template,
    unit,
    directory,
    seat: { machine, disk: report.disk, isJoining },
  });
  if (seat?.machine !== machine || seat.disk !== report.disk || isReverted(now, unit)) return change(true);
  const requiredAt = now.heard(set?.primary ?? "")?.requiredAt[seat.disk] ?? Number.POSITIVE_INFINITY;
  // The primary may still list the connection that a reverted disk had before.
  const position = Math.min(connectionOf(now, unit)?.position ?? -1, report.position);
  const hasCaughtUp = position >= requiredAt && report.role === "standby";
  return seat.isJoining && hasCaughtUp ? change(false) : undefined;
}

/** Restarts an instance that runs as a primary although the record has another one, or none. */
function strayRestart(now: SetSituation, unit: string): Decision | undefined {
  const placement = activePlacement(now, unit);
  if (!placement || reportOf(now, unit)?.role !== "primary") return undefined;
  const { machine, bootId, generation } = placement;
  const { started, isStarting } = now.machines.get(machine)?.units?.of(unit) ?? {};
  const isRecorded = now.set?.primary === unit && now.set.phase !== "sealing";
  if (isRecorded || started !== generation || isStarting) return undefined;
  const held = { machine, bootId, units: [{ unit, generation }] };
  return { kind: "renew-generation", held, reason: "it is no longer the primary" };
}

const machineOf = ({ view, set }: SetSituation, unit: string): string => {
  const machine = view.state.placements.get(unit)?.machine ?? set?.seats[unit]?.machine;
  return machine === undefined ? unit : `${unit} on machine ${machine}`;
};

const acceptHint = (unit: string): string => `flotillactl switchover ${unit} --accept-data-loss`;

/** Chooses the first primary. A database is created only if none is known to have existed. */
function found(now: SetSituation): SetVerdict {
  const { template, set, view } = now;
  const instances = instancesOf(template);
  const missing = instances.filter((unit) => !set?.seats[unit] || !reportOf(now, unit));
  if (missing.length > 0)
    return { note: `waiting for ${missing.map((unit) => machineOf(now, unit)).join(" and ")} to start` };
  const single = singleServiceOf(template);
  if (view.state.placements.has(single)) return { note: `waiting for ${single} to stop` };
  const holders = instances.filter((unit) => reportOf(now, unit)?.role !== "empty");
  const dataset = view.state.newestData.get(single);
  const heir = holders.find((unit) => set?.seats[unit]?.machine === dataset?.machine);
  if (heir) return elect({ reason: `it has the data of ${single}`, target: heir, seed: "adopt" });
  if (dataset)
    return {
      note: `the data of ${single} is not in ${set?.directory} on machine ${dataset.machine}; correct Data=, or run: flotillactl data forget ${single}`,
    };
  const [holder, another] = holders;
  if (holder === undefined && set?.data)
    return { note: `no instance has the data; to start with none, run: flotillactl data forget ${template}` };
  if (holder === undefined)
    return elect({ reason: "the replica set is new", target: instances[0] ?? "", seed: "create" });
  if (another === undefined && !set?.data && reportOf(now, holder)?.role === "foreign")
    return elect({ reason: "it has the existing data", target: holder, seed: "adopt" });
  const describe = (unit: string): string => {
    const { role, epoch, position } = reportOf(now, unit) ?? {};
    return `${unit} (${role === "foreign" ? "unknown data" : `epoch ${epoch}, position ${position}`})`;
  };
  return {
    note: `it is unknown which instance has the latest data: ${holders.map(describe).join(", ")}; choose the highest epoch, then the highest position, with: ${acceptHint("INSTANCE")}`,
  };
}

/** The final log of an instance in this election; undefined until it is sealed, or if its data are not the set's. */
export function sealedLog(now: SetSituation, set: ReplicaSetRecord, unit: string): SealedLog | undefined {
  const report = reportOf(now, unit);
  if (report?.role !== "sealed" || report.promised !== set.epoch || report.data !== set.data)
    return undefined;
  const { epoch, position, timeline } = report;
  const log = { unit, epoch, position, ...(timeline !== undefined && { timeline }) };
  const isKnown = epochOfLog(set.branches, log) !== undefined && isInHistory(set.branches, log);
  return report.disk === set.seats[unit]?.disk && isKnown ? log : undefined;
}

function chooseSuccessor(now: SetSituation, set: ReplicaSetRecord): SetVerdict {
  const { template } = now;
  const { epoch, primary, election } = set;
  if (!maySeal(now, set)) return { note: `waiting for ${machineOf(now, primary ?? "")} to stop` };
  const choose = (unit: string, logs: readonly SealedLog[]) =>
    agree({ kind: "replica-choose", template, epoch, unit, logs });
  if (election?.target !== undefined && (election.seed || election.acceptsLoss)) {
    const log = sealedLog(now, set, election.target);
    if (election.seed || log) return choose(election.target, log ? [log] : []);
    return { note: `waiting for ${machineOf(now, election.target)}` };
  }
  const counted = instancesOf(template).filter((unit) => set.seats[unit]?.isJoining === false);
  const logs = counted.flatMap((unit) => sealedLog(now, set, unit) ?? []);
  const sealed = logs.map(({ unit }) => unit);
  // The former primary alone is enough, but a standby that is about to answer may be the better successor.
  const isAnswering = (unit: string) => {
    const heard = now.heard(unit);
    return activePlacement(now, unit) && (heard?.verb !== "seal" || heard.epoch !== epoch);
  };
  if (othersOf(now, primary).some(isAnswering)) return { note: "sealing the standbys" };
  const [best] = longestLogs(set.branches, logs).sort((a, b) => rankOf(now, set, a) - rankOf(now, set, b));
  if (best && isConclusive(sealed, primary)) return choose(best.unit, logs);
  const awaited = counted.filter((unit) => !sealed.includes(unit)).map((unit) => machineOf(now, unit));
  const wait =
    awaited.length > 0 ? `waiting for ${awaited.join(" or ")}` : "no instance is known to have all writes";
  const candidate = best?.unit ?? instancesOf(template).find((unit) => sealedLog(now, set, unit));
  return {
    note: candidate ? `${wait}; to continue, and possibly lose writes, run: ${acceptHint(candidate)}` : wait,
  };
}

/**
 * Among equal logs: the target of a switchover first, then the instance with the most logical slots, then one whose machine is not
 * being emptied, then a standby.
 */
function rankOf(now: SetSituation, set: ReplicaSetRecord, { unit }: SealedLog): number {
  const { view } = now;
  const machine = view.state.machines.get(set.seats[unit]?.machine ?? "");
  if (unit === set.election?.target) return Number.MIN_SAFE_INTEGER;
  const slots = now.heard(unit)?.report?.slots?.length ?? 0;
  return -4 * slots + (!machine || isEmptied(view.state, machine) ? 2 : 0) + (unit === set.primary ? 1 : 0);
}
