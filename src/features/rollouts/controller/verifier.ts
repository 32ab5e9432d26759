// A running unit whose definition is replaced may fail to start again. This controller watches all units that one
// request has changed. It accepts their definitions once they have stayed ready, and otherwise rolls them back
// together. findings.ts judges each unit, and ../state/verification.ts applies the result.

import { placementNumberOf } from "../../../core/cluster/placement-history.ts";
import type { UnitRecord } from "../../../core/cluster/state.ts";
import { changeGenerationOf, isReloaded } from "../../../core/cluster/unit-requests.ts";
import { supports } from "../../../core/format.ts";
import { restartOf } from "../../../core/leader/decisions/recovery.ts";
import { isUnobserved } from "../../../core/leader/decisions/situation.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import type { LeaderComponent } from "../../../core/leader/queue.ts";
import { checkGroups } from "../../../core/leader/requests/checks.ts";
import { canReload } from "../../../core/leader/requests/given-unit.ts";
import { awaitChange } from "../../../core/leader/watchers.ts";
import { isGlobalLoadedOn } from "../../../core/schedule/fleet-rules.ts";
import { withUsers } from "../../../core/schedule/wanted.ts";
import { isFailure, statusStableMs } from "../../../core/unit/status.ts";
import { sleep } from "../../../util/clock.ts";
import { describeError } from "../../../util/error.ts";
import { type Finding, minHealthyMsOfRequest } from "../decisions/hooks.ts";
import {
  confirmContact,
  findingOn,
  judgeUnit,
  unreachable,
  withPreviousDefinition,
  worstFinding,
} from "./findings.ts";
import { findMigration } from "./migrations.ts";

/** A unit that fails this often during its verification has failed, even if systemd restarts it each time. */
const FAILURES_MAX = 3;

/** The delay before another attempt to end a verification. */
const RETRY_MS = 500;

/** The time that a unit has to become ready after a rollback by reload. The client waits twice as long for an unhealthy unit. */
const RECOVERY_MS = 10_000;

/**
 * Verifies running units whose definitions have changed. A new definition is accepted once the unit has stayed ready, and
 * rolled back if the unit fails. Both definitions are in the replicated state, so the next leader can continue.
 */
export function createVerifier(leader: Leader): LeaderComponent {
  const { clock, view, propose, log, watchers } = leader;
  const term = new AbortController();
  const waiting = { clock, watchers, signal: term.signal };

  /** The units of each verification, by the generation that began it. */
  const verifications = new Map<number, Set<string>>();

  const recordsOf = (since: number): UnitRecord[] =>
    [...(verifications.get(since) ?? [])].flatMap((unit) => {
      const record = view.state.units.get(unit);
      return record?.trial?.since === since ? record : [];
    });

  /** Returns undefined if the leader's term or the verification has ended. */
  const verdictOn = async (since: number, hosts: Hosts): Promise<Verdict | undefined> => {
    const judge = () => judgeRequest(leader, recordsOf(since), hosts);
    for (let failures = 0; ;) {
      const now = judge();
      if (now.state === "failed" && ++failures >= FAILURES_MAX) return now;

      const units = recordsOf(since).map(({ name }) => name);
      if (units.length === 0) return undefined;
      if (now.isLost) return now;

      const stableForMs =
        now.state === "ready" ? minHealthyMsOfRequest(view, recordsOf(since)) : statusStableMs[now.state];

      const isUnchanged = ({ state, isLost }: Verdict) => state === now.state && !isLost;
      const watched = [...new Set([...units, ...units.flatMap((unit) => view.catalog.group(unit))])];
      const next = await awaitChange(waiting, watched, stableForMs, () =>
        isUnchanged(judge()) && recordsOf(since).length === units.length ? undefined : "changed",
      );

      const hasLasted = next === undefined && (hasFailed(now) || (await areReachable(leader, hosts)));
      if (term.signal.aborted) return undefined;

      // Some changes of the verdict cause no notification.
      const then = judge();
      if (hasLasted && isUnchanged(then)) return then;
    }
  };

  const conclude = async (since: number, verdict: Verdict): Promise<void> => {
    const records = recordsOf(since);
    const migratedBy = hasFailed(verdict) ? await findMigration(leader, records) : undefined;
    const problem = hasFailed(verdict) ? rollbackObstacle(leader, records, migratedBy) : undefined;
    const goesBack = hasFailed(verdict) && problem === undefined;
    const why = hasFailed(verdict) ? verdict.why : "started successfully";
    const names = records.map(({ name }) => name);
    const { again, reloads } = waysBack(leader, goesBack ? records : []);

    const answer = await propose({
      kind: "end-trial",
      units: records.map((record) => ({ unit: record.name, generation: changeGenerationOf(record) })),
      goesBack,
      reason: problem === undefined ? why : `${why}; rollback is not possible: ${problem}`,
      again,
      ...(reloads.length > 0 && { reloads }),
      ...(goesBack && verdict.cause && { cause: verdict.cause }),
      ...(migratedBy && supports(view.state, "kept-migrations") && { migratedBy }),
    });

    if (!answer.ok) {
      log("info", `could not finish verifying the new revision: ${answer.message}`, { unit: names[0] ?? "" });
      return;
    }

    for (const unit of reloads) {
      restartUnlessRecovered(leader, unit, term.signal).catch((error) =>
        log("info", describeError(error), { unit }),
      );
    }
  };

  const follow = async (since: number): Promise<void> => {
    const hosts: Hosts = new Map();
    while (!term.signal.aborted) {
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
      if (since === undefined || term.signal.aborted) continue;

      const members = verifications.get(since);
      verifications.set(since, (members ?? new Set<string>()).add(unit));

      // The other units of the request are in the same change.
      if (!members) queueMicrotask(() => void follow(since).finally(() => verifications.delete(since)));
    }
  };

  // `look` receives long lists of units in batches, but a verification must know all its units at once.
  const stopListening = leader.replica.onChange((changes) => changes !== "all" && look(changes.units));
  return {
    look,
    end: () => {
      stopListening();
      term.abort();
    },
  };
}

/** The new files may have left the process in a state from which the former ones do not bring it back. */
async function restartUnlessRecovered(leader: Leader, unit: string, term: AbortSignal): Promise<void> {
  const { view, clock, propose } = leader;
  const [record, placement] = [view.state.units.get(unit), view.state.placements.get(unit)];
  if (!placement) return;

  await sleep(clock, RECOVERY_MS);
  const isCurrent =
    view.state.units.get(unit)?.filesVersion === record?.filesVersion &&
    view.state.placements.get(unit)?.generation === placement.generation;
  if (term.aborted || !isCurrent) return;

  const finding = findingOn(leader, unit, placement.machine);
  if (isFailure(finding) || finding.code === "start-due") {
    await propose(restartOf(view, placement, `${unit} has not recovered after reloading its former files`));
  }
}

/** How these units return to their previous definitions. Only a process that has got its files by a reload does so by another. */
function waysBack(leader: Leader, records: readonly UnitRecord[]): Record<"again" | "reloads", string[]> {
  const reloadable = records
    .filter(isReloaded)
    .flatMap(withPreviousDefinition)
    .flatMap((unit) => (canReload(leader, unit) ? unit.name : []));

  const others = records.flatMap(({ name }) => (reloadable.includes(name) ? [] : name));
  const again = withUsers(leader.view, others);
  return { again, reloads: reloadable.filter((name) => !again.includes(name)) };
}

/** Why a failed release is kept. The previous definitions can also be invalid by now, because other units have changed. */
function rollbackObstacle(
  { view }: Leader,
  records: readonly UnitRecord[],
  migratedBy: string | undefined,
): string | undefined {
  const manual = records.find(({ name }) => view.catalog.get(name)?.flotilla.rollsBack === false);
  if (manual) return `${manual.name} has automatic rollbacks turned off`;
  if (migratedBy) return `${migratedBy} may have migrated the data`;

  try {
    checkGroups(view, records.flatMap(withPreviousDefinition));
    return undefined;
  } catch (error) {
    return describeError(error);
  }
}

/** `isLost` means that a machine is permanently gone, so there is nothing to wait for. */
type Verdict = Finding & { readonly isLost?: true };

/** The machines that may have started the new definitions, by unit and machine. A global unit has no placement number. */
type Hosts = Map<
  string,
  { readonly unit: string; readonly machine: string; readonly placementNumber?: number }
>;

const hasFailed = ({ state }: Verdict): boolean => state === "failed" || state === "unknown";

/** The error is dropped because it is logged with the loss of the connection. */
const areReachable = (leader: Leader, hosts: Hosts): Promise<boolean> =>
  confirmContact(leader, new Set([...hosts.values()].map(({ machine }) => machine))).then(
    () => true,
    () => false,
  );

/**
 * Judges the units that one request has changed, and adds their machines to `hosts`. A new definition may be what made a
 * machine fail, so it must be rolled back before a failover takes it to the next machine.
 */
function judgeRequest(leader: Leader, records: readonly UnitRecord[], hosts: Hosts): Verdict {
  const { machines, stays } = leader.view.state;
  for (const { name } of records) addHosts(leader, name, hosts);

  const names = new Set(records.map(({ name }) => name));
  const disconnected: Finding[] = [];
  for (const { unit, machine, placementNumber } of hosts.values()) {
    if (!names.has(unit)) continue;

    const { left } = stays.get(unit)?.find(({ generation }) => generation === placementNumber) ?? {};
    const isLost =
      placementNumber === undefined
        ? machines.get(machine)?.status === "lost"
        : left && left.proof !== "stopped";
    if (isLost) return { ...unreachable(leader, unit, machine), isLost: true };
    if (isUnobserved(leader.situation(), machine)) continue;

    if (!left && machines.has(machine) && !leader.controllers.get(machine)?.units) {
      disconnected.push(unreachable(leader, unit, machine));
    }
  }

  const findings = records
    .flatMap((record) => judgeUnit(leader, record, records))
    // A machine that was unreachable before the change says nothing about the new definition.
    .map((one): Finding => (one.code === "unreachable" ? { ...one, state: "pending" } : one))
    .map((one): Finding => (isFailure(one) ? { ...one, state: "failed" } : one));

  return worstFinding([...disconnected, ...findings]);
}

function addHosts({ view, controllers }: Leader, unit: string, hosts: Hosts): void {
  const { placements, machines } = view.state;
  const placement = placements.get(unit);

  // The instances of a replica set restart in turn and never move, so they cannot take a fault to another machine.
  if (view.catalog.get(unit)?.flotilla.primary) return;

  if (placement && machines.get(placement.machine)?.status === "up") {
    const { machine } = placement;
    hosts.set(`${unit} ${machine}`, { unit, machine, placementNumber: placementNumberOf(placement) });
  }

  for (const machine of view.catalog.globals.has(unit) ? machines.values() : []) {
    if (
      machine.status === "up" &&
      controllers.get(machine.id)?.units &&
      isGlobalLoadedOn(view, unit, machine)
    ) {
      hosts.set(`${unit} ${machine.id}`, { unit, machine: machine.id });
    }
  }
}
