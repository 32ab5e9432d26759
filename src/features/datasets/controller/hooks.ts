import type { Command, CommandOf } from "../../../core/cluster/command.ts";
import { placementNumberOf } from "../../../core/cluster/placement-history.ts";
import type { MachineRecord, Placement } from "../../../core/cluster/state.ts";
import { supports } from "../../../core/format.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import type { ControllerHooks } from "../../../core/leader/hooks.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { agreeOn, createQueue, type Part } from "../../../core/leader/queue.ts";
import { createRecoveryController, type RecoveryController } from "../../../core/leader/recovery.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { sleep } from "../../../util/clock.ts";
import { FlotillaError } from "../../../util/error.ts";
import { decideDataReturn } from "../decisions/placement.ts";
import { decideReplicaCheck, type ReplicaTask, replicaLocationOf } from "../decisions/replica-checks.ts";
import {
  type Cleanup,
  chooseStandby,
  type DueVerification,
  decideBackup,
  decideCleanup,
  decideDataset,
  decideFirstRun,
  decideStandby,
  decideVerification,
  type Grant,
  grantsOn,
  needsKey,
  OVERLAP_MS,
  SETTLE_MS,
} from "../decisions/replication.ts";
import { backupRolesOf, specOf, verifierOf } from "../decisions/spec.ts";
import { type BackupOperation, snapshotsIn } from "../scripts/backup-commands.ts";
import { dataOf, leftDirectoriesOf, noteLastPlacement } from "../scripts/data-marks.ts";
import { accessFiles } from "../scripts/storage.ts";
import { commitsSnapshots } from "../scripts/supplied-programs.ts";
import { pinHoldersOf } from "../state/pins.ts";
import { followLostWrites } from "./lost-writes.ts";
import { secureData } from "./moves.ts";
import { followPools } from "./pools.ts";
import { asRoutineRun, createRunBatches } from "./run-batches.ts";
import { followSnapshotCosts } from "./snapshot-costs.ts";
import { followWalArchives } from "./wal-archives.ts";

declare module "../../../core/leader/context.ts" {
  interface LeaderServices {
    /** Runs an operation of the backup unit `by` on its machine, over a separate connection. */
    readonly backup: (
      machine: MachineRecord,
      by: string,
      operation: BackupOperation,
      limitS: number,
    ) => Promise<string>;
  }
}

/** How long the restore and the check may take, in seconds. */
const LIMIT_S = 86_400;
/** The delays after an inconclusive verification, for example because its machine was unreachable. */
const REST_MS = [60_000, 3_600_000] as const;

/** Verifies the latest snapshot of each unit with BackupVerify=, one at a time on each machine. */
function followVerifications(context: LeaderContext): Part {
  const { view, situation, propose } = context;
  const busy = new Set<string>();
  return createQueue<DueVerification>(context, {
    decide: (by) => decideVerification(situation(), by, busy),
    perform: async (by, { unit, machine, attempt }) => {
      const home = view.state.machines.get(machine);
      if (!home) return;
      busy.add(machine);
      try {
        const perform = (operation: BackupOperation) => context.backup(home, by, operation, LIMIT_S);
        const restore = verifierOf(backupRolesOf(view, by));
        const result = await verifyLatest(perform, attempt, restore).catch(failedVerification);
        resultOf(await propose({ kind: "verified", unit, by, machine, ...result }), unit);
      } finally {
        busy.delete(machine);
      }
    },
    restMs: REST_MS,
  });
}

type VerificationResult = Pick<CommandOf<"verified">, "snapshot" | "problem">;

async function verifyLatest(
  perform: (operation: BackupOperation) => Promise<string>,
  attempt: string,
  restore: string | undefined,
): Promise<VerificationResult> {
  const latest = snapshotsIn(await perform({ do: "list" })).findLast(({ isForeign }) => !isForeign);
  if (!latest) return { snapshot: null, problem: "the repository has no snapshot" };
  const output = await perform({ do: "verify", snapshot: latest.id, attempt, restore });
  // The snapshot may differ if the previous leader began this attempt.
  return { snapshot: /^snapshot (\w+) is good$/m.exec(output)?.[1] ?? latest.id, problem: null };
}

/** Records the result of a user's verification of the latest snapshot, and returns `verified`. */
export async function recordVerification(
  { propose }: Pick<LeaderContext, "propose">,
  about: Pick<CommandOf<"verified">, "unit" | "by" | "machine">,
  snapshot: string,
  verified: Promise<string>,
): Promise<string> {
  const result = await verified.then(
    () => ({ snapshot, problem: null }),
    // The user's timeout may have been too short.
    (error) => (hasCode(error, "backup-timeout") ? Promise.reject(error) : failedVerification(error)),
  );
  await propose({ kind: "verified", ...about, ...result });
  return verified;
}

const hasCode = (error: unknown, code: string) => error instanceof FlotillaError && error.code === code;

/**
 * Turns an error into a failed verification. The output of restic and of the check is omitted, because every user can read
 * events. @throws the error, if it is inconclusive
 */
function failedVerification(error: unknown): VerificationResult {
  // The snapshot may have expired before its verification began.
  const isInconclusive = ["backup-no-snapshot", "backup-interrupted"].some((code) => hasCode(error, code));
  if (!isInconclusive && error instanceof FlotillaError && /^(backup|restic)-/.test(error.code))
    return { snapshot: null, problem: error.message };
  throw error;
}

/** A snapshot counts only when it is on the standby's disk. Old units, and those with a key of the user, do not see to that. */
async function flushUncommitted(context: LeaderContext, { unit, by }: CommandOf<"saved">): Promise<void> {
  const { view } = context;
  const [location, record] = [replicaLocationOf(view, unit), view.state.units.get(by)];
  const standby = view.state.newestData.get(unit)?.copy;
  if (location?.method !== "restic" || !record || !standby) return;
  if (view.catalog.get(by)?.flotilla.wantsReplicationKey && commitsSnapshots(record)) return;
  await linkTo(context, standby.machine).flushReplica(location.path);
}

/** Records the runs of backup units, and verifies their snapshots. */
function followBackups(context: LeaderContext): Part {
  /** The start of the run that was recorded last, by backup unit. */
  const counted = new Map<string, number>();
  const { decide, perform } = agreeOn(context, (now, by) => decideBackup(now, by, counted.get(by)));
  const recordInBatch = createRunBatches(context);
  const queue = createQueue<Command>(context, {
    decide,
    perform: async (by, command) => {
      if (command.kind === "saved") await flushUncommitted(context, command);
      const routine = command.kind === "saved" && asRoutineRun(context.view, command);
      await (routine ? recordInBatch(routine) : perform(by, command));
      if (command.kind === "saved") counted.set(by, command.startedAt);
    },
  });
  const verifications = followVerifications(context);
  const backupUnitOf = (unit: string) => context.view.state.backups.get(unit)?.by ?? unit;
  return {
    // The queues hold backup units, so a change of a service is passed on to its backup unit.
    look: (units) => {
      const backupUnits = new Set([...units].flatMap((unit) => [unit, backupUnitOf(unit)]));
      for (const part of [queue, verifications]) part.look(backupUnits);
    },
    end: () => {
      for (const part of [queue, verifications]) part.end();
    },
  };
}

/** An empty directory is not marked, and has no standby. Its first file is unprotected until the next attempt. */
const MARK_INTERVAL_MS = 5_000;

/** Waits briefly for the standby of a service that has only just written its first file. */
export async function awaitFirstStandby(
  { view, clock }: Pick<LeaderContext, "view" | "clock">,
  unit: string,
): Promise<void> {
  const dataset = () => view.state.newestData.get(unit);
  if (!specOf(view.catalog, unit).standby) return;
  const isDue = (): boolean => !dataset() || (!dataset()?.copy && chooseStandby(view, unit) !== undefined);
  const endsMs = clock.now() + 2 * MARK_INTERVAL_MS;
  while (isDue() && clock.now() < endsMs) await sleep(clock, 100);
  const leftMs = (dataset()?.copy?.since ?? 0) + SETTLE_MS - clock.wall();
  if (leftMs > 0) await sleep(clock, Math.min(leftMs, SETTLE_MS));
}

/**
 * Records where the newest data of a service are, once per placement, when it is seen running. The machine marks the data
 * first, so data without the mark are older than the record.
 */
function createDataWatch(context: LeaderContext): Part {
  const { view, propose, controllers } = context;
  const { placements, units, newestData } = view.state;
  /** For each service, the unit that knows its directory: see `dataOf`. */
  const markedBy = new Map<string, string | undefined>();

  /** Which data the service has there; undefined if that is not known yet. */
  const findOrigin = async (unit: string, { machine, ...placement }: Placement) => {
    const by = markedBy.get(unit);
    const known = newestData.get(unit);
    if (by === undefined) return known === undefined || known.machine === machine ? "kept" : "left";
    const newest = known?.isMarked ? known.stay : undefined;
    return controllers.get(machine)?.link?.markData({ by, stay: placementNumberOf(placement), newest });
  };
  const queue = createQueue<Placement>(context, {
    restMs: [500, MARK_INTERVAL_MS],
    /** The placement of a running service, if it is not recorded yet. */
    decide: (unit) => {
      const placement = placements.get(unit);
      if (!supports(view.state, "newest-data") || !placement || !units.has(unit)) return {};
      const { active, started } = controllers.get(placement.machine)?.units?.of(unit) ?? {};
      if (active !== "active" || started !== placement.generation) return {};
      const known = newestData.get(unit);
      const isKnown =
        known?.stay === placementNumberOf(placement) && (known.isMarked || markedBy.get(unit) === undefined);
      return isKnown ? {} : { task: placement };
    },
    perform: async (unit, placement) => {
      const origin = await findOrigin(unit, placement);
      const { machine } = placement;
      const [stay, isMarked] = [placementNumberOf(placement), markedBy.get(unit) !== undefined];
      const isNews = origin !== "stale" || newestData.get(unit)?.staleStay !== stay;
      if (origin !== undefined && origin !== "unmarked" && isNews)
        resultOf(
          await propose({
            kind: "newest-data",
            unit,
            machine,
            stay,
            origin,
            isMarked,
            ...leftDirectoriesOf(view, unit),
          }),
        );
      // Somebody may still bring the newest data there.
      if (newestData.get(unit)?.stay !== stay)
        throw new FlotillaError(
          "data-unmarked",
          `the state of its data on machine ${machine} is ${origin ?? "unknown"}`,
        );
    },
  });
  return {
    look: (changed) => {
      for (const unit of changed) if (!units.has(unit)) markedBy.delete(unit);
      const data = [...changed].flatMap((unit) => dataOf(view, unit) ?? []);
      for (const { unit, by } of data) markedBy.set(unit, by);
      queue.look(data.map(({ unit }) => unit));
    },
    end: queue.end,
  };
}

/** Records the data of units that are about to be destroyed. Afterwards their directories are no longer known. */
export async function noteBeforeDestroy(
  context: Pick<LeaderContext, "view" | "propose" | "controllers">,
  names: readonly string[],
): Promise<void> {
  for (const name of names) {
    const { link, units } = context.controllers.get(context.view.homeOf(name) ?? "") ?? {};
    if (link && units) await noteLastPlacement(context, link, units, name);
  }
}

/** Gives a dataset a new key in each placement, so that the service's former machines lose access to the replica. */
function rotateKeys(context: LeaderContext): Part {
  const { view, propose } = context;
  return createQueue<true>(context, {
    decide: (unit) => {
      const dataset = view.state.newestData.get(unit);
      return dataset && dataset.keys?.stay !== dataset.stay && needsKey(view, unit) ? { task: true } : {};
    },
    perform: async (unit) => {
      // Imported on demand, because the simulator runs the leader without an SSH library.
      const { generateKeyPair } = await import("../../../core/machine/ssh/keys.ts");
      const current = view.state.newestData.get(unit)?.keys?.next ?? generateKeyPair();
      resultOf(await propose({ kind: "replication-keys", unit, current, next: generateKeyPair() }));
    },
  });
}

interface Installation {
  readonly link: MachineLink;
  readonly grants: readonly Grant[];
}

interface Grants extends Part {
  /** Lets a service reach its snapshots on a former standby. A change of leader ends that early. */
  grantTemporarily(unit: string, machine: string, ms: number): Promise<void>;
}

/** Keeps the replication keys on each machine equal to its grants. Clusters without such keys are never touched. */
function installGrants(context: LeaderContext): Grants {
  const { view, clock, controllers } = context;
  const installed = new Map<string, Installation>();
  const temporary = new Set<{
    readonly unit: string;
    readonly machine: string;
    readonly cancel: () => void;
  }>();
  const dueOn = (machine: string): Grant[] =>
    grantsOn(
      view,
      machine,
      clock.wall(),
      [...temporary].flatMap((one) => (one.machine === machine ? one.unit : [])),
    );
  const install = async (machine: string, { link, grants }: Installation): Promise<void> => {
    if (grants.length > 0) await link.writeFiles(accessFiles(grants));
    await link.authorizeReplication(grants);
    installed.set(machine, { link, grants });
  };
  const queue = createQueue<Installation>(context, {
    decide: (machine) => {
      const link = controllers.get(machine)?.link;
      const before = installed.get(machine);
      const keys = [...view.state.newestData.values()].flatMap((dataset) => dataset.keys ?? []);
      if (!link || (keys.length === 0 && !before?.grants.length)) return {};
      const wallMs = clock.wall();
      const grants = dueOn(machine);
      if (before?.link !== link || JSON.stringify(before.grants) !== JSON.stringify(grants))
        return { task: { link, grants } };
      const overlapsMs = keys.map(({ since }) => since + OVERLAP_MS - wallMs).filter((ms) => ms > 0);
      return overlapsMs.length > 0 ? { againMs: Math.min(...overlapsMs) } : {};
    },
    perform: install,
  });
  return {
    look: queue.look,
    end: () => {
      for (const { cancel } of temporary) cancel();
      queue.end();
    },
    grantTemporarily: async (unit, machine, ms) => {
      const revoke = (): void => {
        temporary.delete(grant);
        queue.look([machine]);
      };
      const grant = { unit, machine, cancel: clock.after(ms, revoke) };
      temporary.add(grant);
      await install(machine, { link: linkTo(context, machine), grants: dueOn(machine) });
      queue.look([machine]);
    },
  };
}

/** Checks replicas, and sets damaged ones aside. */
function checkReplicas(context: LeaderContext): Part {
  return createQueue<ReplicaTask>(context, {
    restMs: [2_000, 600_000],
    decide: (unit) => decideReplicaCheck(context.situation(), unit),
    perform: async (unit, task) => {
      const { machine, number } = task.standby;
      const link = linkTo(context, machine);
      if (task.do === "set-aside") {
        await link.setReplicaAside(task.location.path);
        resultOf(await context.propose({ kind: "replica-set-aside", unit, number }));
        return;
      }
      const found = await link.checkReplica(task.location, number);
      const isLost = found === "empty" && task.hasSnapshot;
      const damage = typeof found === "object" ? found.damage : isLost ? "its snapshots are missing" : null;
      resultOf(await context.propose({ kind: "replica-checked", unit, number, bootId: task.bootId, damage }));
    },
  });
}

/** Carries out the decisions about datasets. It is notified of units and of machines. */
function createDatasets(context: LeaderContext): Grants {
  const { state, catalog } = context.view;
  const grants = installGrants(context);
  /** Machines that were given keys. Any change of a unit may revoke these. */
  const standbys = new Set<string>();
  const queues = [
    rotateKeys(context),
    checkReplicas(context),
    followLostWrites(context),
    createQueue(context, agreeOn(context, decideDataset)),
    createQueue<string>(context, {
      decide: (unit) => decideFirstRun(context.situation(), unit),
      // decideDataset reports a failed run.
      perform: async (_, by) => void (await linkTo(context, context.view.homeOf(by) ?? "").start(by)),
    }),
    // A deletion can take minutes, and must not delay an alert.
    createQueue<Cleanup>(context, {
      restMs: [5_000, 600_000],
      decide: (unit) => decideCleanup(context.situation(), unit),
      perform: async (unit, { machine, stay, directory, isKept }) => {
        if (!isKept) await linkTo(context, machine).deleteSuperseded(directory, stay);
        resultOf(await context.propose({ kind: "data-cleaned", unit, machine, stay }));
      },
    }),
  ];
  return {
    look: (changed) => {
      const names = [...changed];
      for (const { keys, copy } of state.newestData.values()) if (keys && copy) standbys.add(copy.machine);
      for (const unit of state.pinnedSnapshots.keys())
        for (const machine of pinHoldersOf(state, unit)) standbys.add(machine);
      grants.look([...standbys, ...names.filter((name) => state.machines.has(name))]);
      if (state.newestData.size === 0) return;
      const units = names.some((name) => state.machines.has(name))
        ? [...state.newestData.keys()]
        : [...new Set(names.map(catalog.group))].flat().filter((unit) => state.newestData.has(unit));
      for (const queue of queues) queue.look(units);
    },
    grantTemporarily: (unit, machine, ms) => {
      standbys.add(machine);
      return grants.grantTemporarily(unit, machine, ms);
    },
    end: () => {
      for (const queue of [...queues, grants]) queue.end();
    },
  };
}

/** @throws FlotillaError `machine-away` */
export function linkTo({ controllers }: Pick<LeaderContext, "controllers">, machine: string): MachineLink {
  const link = controllers.get(machine)?.link;
  if (!link) throw new FlotillaError("machine-away", `machine ${machine} is not connected`);
  return link;
}

/** Keeps a standby assigned to each service that replicates. It is notified of units and of machines. */
function followStandbys(context: LeaderContext): Part {
  const { state, catalog } = context.view;
  const queue = createQueue(context, agreeOn(context, decideStandby));
  return {
    look: (changed) => {
      const names = [...changed];
      // Any machine may be, or become, the standby of any service.
      const isAny = names.some((name) => state.machines.has(name));
      queue.look(
        isAny ? state.newestData.keys() : names.map((name) => catalog.get(name)?.flotilla.backup?.of ?? name),
      );
    },
    end: queue.end,
  };
}

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    /** Moves units back to the machine that has their newest data. */
    readonly dataReturn: RecoveryController;
    readonly datasets: Grants;
  }
}

export const hooks: ControllerHooks = {
  controllers: [
    { label: "backups", watches: ["units"], create: followBackups },
    { name: "snapshotCosts", watches: ["units"], create: followSnapshotCosts },
    { name: "walArchives", watches: ["units"], create: followWalArchives },
    { label: "standbys", watches: ["units", "machines"], create: followStandbys },
    { label: "dataWatch", watches: ["units"], create: createDataWatch },
    {
      name: "dataReturn",
      watches: ["units"],
      create: (leader) => createRecoveryController(leader, leader.plannedMoves, decideDataReturn),
    },
    { name: "datasets", watches: ["units", "machines"], create: createDatasets },
    { label: "pools", watches: ["machines"], create: followPools },
  ],
  prepareMove: secureData,
};
