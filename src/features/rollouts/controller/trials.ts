import { placementNumberOf } from "../../../core/cluster/placement-history.ts";
import type { UnitRecord } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import type { Part } from "../../../core/leader/queue.ts";
import { asIf, checkGroups } from "../../../core/leader/requests/submit-checks.ts";
import { awaitChange } from "../../../core/leader/watchers.ts";
import { isGlobalLoadedOn } from "../../../core/schedule/constraint.ts";
import { schedule } from "../../../core/schedule/schedule.ts";
import type { View } from "../../../core/schedule/view.ts";
import { withUsers } from "../../../core/schedule/wanted.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { holdsMs, isFailure, statusWith, worstOf } from "../../../core/unit/status.ts";
import { isPart, parseUnit, type Unit } from "../../../core/unit/unit.ts";
import { sleep } from "../../../util/clock.ts";
import { describeError } from "../../../util/error.ts";
import { CANARY_MS, type Finding } from "../decisions/verification.ts";
import { isSame } from "../state/shared-contents.ts";
import { confirmContact, findingOn, unreachable } from "./verification.ts";

/** A unit that fails so often during one trial has failed, even if systemd restarts it each time. */
const FAILURES_MAX = 3;
/** Delay before a trial that could not be ended is judged again, in milliseconds. */
const RETRY_MS = 500;

/**
 * Follows running units that got new contents. If these run for a moment, the former contents are removed. If they do not start,
 * the unit gets the former ones back. Both are in the replicated state, so the next leader goes on with it.
 */
export function createVerifier(context: Leader): Part {
  const { clock, view, propose, log, watchers } = context;
  const over = new AbortController();
  const waiting = { clock, watchers, signal: over.signal };
  /** The units of each trial, by the generation that began it. */
  const trials = new Map<number, Set<string>>();

  const recordsOf = (since: number): UnitRecord[] =>
    [...(trials.get(since) ?? [])].flatMap((unit) => {
      const record = view.state.units.get(unit);
      return record?.trial?.since === since ? record : [];
    });
  /** Undefined: this leader's term, or the trial itself, is over. */
  const verdictOn = async (since: number, hosts: Hosts): Promise<Verdict | undefined> => {
    const judge = () => judgeTrial(context, recordsOf(since), hosts);
    for (let failures = 0; ; ) {
      const now = judge();
      if (now.state === "failed" && ++failures >= FAILURES_MAX) return now;
      const units = recordsOf(since).map(({ name }) => name);
      if (units.length === 0) return undefined;
      if (now.isLost) return now;
      const holdMs = now.state === "ready" ? minHealthyMs(view, recordsOf(since)) : holdsMs[now.state];
      const isUnchanged = ({ state, isLost }: Verdict) => state === now.state && !isLost;
      const next = await awaitChange(waiting, units, holdMs, () =>
        isUnchanged(judge()) && recordsOf(since).length === units.length ? undefined : "changed",
      );
      const hasHeld = next === undefined && (hasFailed(now) || (await doAnswer(context, hosts)));
      if (over.signal.aborted) return undefined;
      // Not everything that counts here is reported as a change.
      const then = judge();
      if (hasHeld && isUnchanged(then)) return then;
    }
  };
  const conclude = async (since: number, verdict: Verdict): Promise<void> => {
    const records = recordsOf(since);
    const problem = hasFailed(verdict) ? whyNotBack(records) : undefined;
    const goesBack = hasFailed(verdict) && problem === undefined;
    const why = hasFailed(verdict) ? verdict.why : "started successfully";
    const names = records.map(({ name }) => name);
    const answer = await propose({
      kind: "end-trial",
      units: records.map(({ name, generation }) => ({ unit: name, generation })),
      goesBack,
      reason: problem === undefined ? why : `${why}; rollback is not possible: ${problem}`,
      again: goesBack ? withUsers(view, names) : [],
    });
    if (!answer.ok)
      log("info", `could not finish verifying the new revision: ${answer.message}`, { unit: names[0] ?? "" });
  };
  /** Why the units cannot get their former contents back: other units may have changed since. */
  const whyNotBack = (records: readonly UnitRecord[]): string | undefined => {
    try {
      checkGroups(view, records.flatMap(formerUnit));
      return undefined;
    } catch (error) {
      return describeError(error);
    }
  };
  const follow = async (since: number): Promise<void> => {
    const hosts: Hosts = new Map();
    while (!over.signal.aborted) {
      const verdict = await verdictOn(since, hosts);
      if (verdict === undefined) return;
      try {
        await conclude(since, verdict);
      } catch (error) {
        log("info", describeError(error), {});
      }
      if (recordsOf(since).length === 0) return;
      await sleep(clock, RETRY_MS);
    }
  };
  const look = (units: Iterable<string>): void => {
    for (const unit of units) {
      const since = view.state.units.get(unit)?.trial?.since;
      if (since === undefined || over.signal.aborted) continue;
      const members = trials.get(since);
      trials.set(since, (members ?? new Set<string>()).add(unit));
      // The other units of the request are in the same change.
      if (!members) queueMicrotask(() => void follow(since).finally(() => trials.delete(since)));
    }
  };
  // Long lists of units are reported in batches, but a trial must know all its units at once.
  const stopListening = context.replica.onChange((changes) => changes !== "all" && look(changes.units));
  return {
    look,
    end: () => {
      stopListening();
      over.abort();
    },
  };
}

/** The longest MinHealthyTime= of these units. The first instance with a definition is the canary for the other instances. */
function minHealthyMs({ state, catalog }: View, records: readonly UnitRecord[]): number {
  const hashes = new Set(records.map(({ hash }) => hash));
  const accepted = [...state.units.values()].filter(
    ({ hash, desired, trial }) => hashes.has(hash) && desired === "launched" && trial === undefined,
  );
  const isAccepted = (record: UnitRecord, template: string): boolean =>
    accepted.some((other) => parseUnitName(other.name).template === template && isSame(other, record));
  const times = records.map((record) => {
    const { template } = parseUnitName(record.name);
    const isCanary = template !== undefined && !isPart(record.name) && !isAccepted(record, template);
    return catalog.get(record.name)?.flotilla.minHealthyMs ?? (isCanary ? CANARY_MS : holdsMs.ready);
  });
  return Math.max(...times);
}

/** `isLost`: a machine is gone for good, so there is nothing to wait for. */
type Verdict = Finding & { readonly isLost?: true };

/** The machines that may have started the new contents, by unit and machine. `stay` is absent for a global unit. */
type Hosts = Map<string, { readonly unit: string; readonly machine: string; readonly stay?: number }>;

const hasFailed = ({ state }: Verdict): boolean => state === "failed" || state === "unknown";

/** Why a machine does not answer is logged with the loss of its connection. */
const doAnswer = (context: Leader, hosts: Hosts): Promise<boolean> =>
  confirmContact(context, new Set([...hosts.values()].map(({ machine }) => machine))).then(
    () => true,
    () => false,
  );

/**
 * Judges units that got new contents in one request, and adds their machines to `hosts`. The contents may be what made a machine
 * fail, so they must be rolled back before a failover takes them to the next one.
 */
function judgeTrial(context: Leader, records: readonly UnitRecord[], hosts: Hosts): Verdict {
  const { machines, stays } = context.view.state;
  for (const { name } of records) noteHosts(context, name, hosts);
  const names = new Set(records.map(({ name }) => name));
  const silent: Finding[] = [];
  for (const { unit, machine, stay } of hosts.values()) {
    if (!names.has(unit)) continue;
    const { left } = stays.get(unit)?.find(({ generation }) => generation === stay) ?? {};
    const isLost =
      stay === undefined ? machines.get(machine)?.status === "lost" : left && left.proof !== "stopped";
    if (isLost) return { ...unreachable(context, unit, machine), isLost: true };
    if (!left && machines.has(machine) && !context.controllers.get(machine)?.units)
      silent.push(unreachable(context, unit, machine));
  }
  const findings = records
    .flatMap((record) => judgeUnit(context, record, records))
    // A machine that was unreachable before the trial says nothing about the new contents.
    .map((one): Finding => (one.code === "unreachable" ? { ...one, state: "pending" } : one))
    .map((one): Finding => (isFailure(one) ? { ...one, state: "failed" } : one));
  return worstOf([...silent, ...findings]) ?? { ...statusWith("running"), why: "" };
}

function noteHosts({ view, controllers }: Leader, unit: string, hosts: Hosts): void {
  const { placements, machines } = view.state;
  const placement = placements.get(unit);
  // The instances of a replica set restart in turn and never move, so they cannot take a fault to another machine.
  if (view.catalog.get(unit)?.flotilla.primary) return;
  if (placement && machines.get(placement.machine)?.status === "up") {
    const { machine } = placement;
    hosts.set(`${unit} ${machine}`, { unit, machine, stay: placementNumberOf(placement) });
  }
  for (const machine of view.catalog.globals.has(unit) ? machines.values() : [])
    if (
      machine.status === "up" &&
      controllers.get(machine.id)?.units &&
      isGlobalLoadedOn(view, unit, machine)
    )
      hosts.set(`${unit} ${machine.id}`, { unit, machine: machine.id });
}

/** The status of a unit on each reachable machine that is to run it. `records` are the units that changed with it. */
export function judgeUnit(context: Leader, { name }: UnitRecord, records: readonly UnitRecord[]): Finding[] {
  const { placer, view } = context;
  const { machines, placements } = view.state;
  if (view.catalog.globals.has(name)) {
    const meant = [...machines.values()].filter((machine) => isGlobalLoadedOn(view, name, machine));
    const all = meant.map(({ id }) => findingOn(context, name, id));
    const reached = all.filter(({ code }) => code !== "unreachable");
    // A new leader may not have reached any of them yet.
    return reached.length > 0 ? reached : all;
  }
  const finding = findingOn(context, name, placements.get(name)?.machine);
  if (finding.code !== "unplaced") return [finding];
  const refusals = placer.refusals(name);
  // A unit that may still run elsewhere gets a machine after the proof that it does not.
  const isLeaving = refusals.some(({ constraint }) => constraint === "takeover");
  if (refusals.length === 0 || isLeaving || !wouldFit(view, name, records)) return [finding];
  const lines = refusals.map(({ constraint, message }) => `${constraint}: ${message}`);
  return [
    { ...finding, state: "failed", why: `${name} cannot be placed on any machine: ${lines.join("; ")}` },
  ];
}

/** Whether some machine takes the unit with its former contents. If none does, the new contents are not the reason. */
const wouldFit = (view: View, name: string, records: readonly UnitRecord[]): boolean =>
  asIf(view, records.flatMap(formerUnit), () => schedule(view, name).kind === "place");

export const formerUnit = ({ name, trial }: UnitRecord): Unit[] =>
  trial ? [parseUnit(name, trial.former.text, name, trial.former.files)] : [];
