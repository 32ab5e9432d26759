// After a failover to a snapshot, the user wants to know whether any writes were really lost. When the failed machine
// returns, this controller compares its directory with the snapshot that the service was restored from, and records the
// difference.

import type { CommandOf } from "../../../core/cluster/command.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import { isRunning } from "../../../core/reconcile/plan.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { backupRolesOf, requiredRestoreUnitOf, snapshotSpecOf, specOf } from "../decisions/spec.ts";
import type { BackupOperation } from "../scripts/backup-commands.ts";
import type { LostWrites } from "../state/dataset.ts";
import { linkTo } from "./link.ts";
import { noteOlderData } from "./older-data.ts";
import { routeTo } from "./pins.ts";
import type { Grants } from "./replication-keys.ts";

/** How long reading either side may take, in seconds. */
const LIMIT_S = 6 * 3_600;
const POLL_MS = 5_000;

/** It doubles with each attempt, because an attempt may read all data. */
const RETRY_MS = 15_000;

/** The pause is at least this multiple of the attempt, which may have downloaded a snapshot that is too large to compare. */
const PAUSE_FACTOR = 20;

type Outcome = CommandOf<"lost-writes-compared">["outcome"];

/** Records which snapshot a failover has restored. The machine knows that only until it reboots, or the snapshot expires. */
export function identifySnapshots(context: LeaderContext): LeaderComponent {
  const { state, catalog } = context.view;
  return createQueue<{ lost: LostWrites; machine: string }>(context, {
    decide: (unit) => {
      const dataset = state.newestData.get(unit);
      const lost = dataset?.lostWrites?.find(({ snapshot }) => snapshot === undefined);
      return dataset && lost ? { task: { lost, machine: dataset.machine } } : {};
    },
    perform: async (unit, { lost: { stay: placementNumber, at, directory }, machine }) => {
      const by = requiredRestoreUnitOf(catalog, unit);
      const isLatestRestore = (state.newestData.get(unit)?.restoredAt ?? Infinity) <= at;
      const snapshot =
        by && isLatestRestore ? await linkTo(context, machine).findRestoredSnapshot(directory, by) : null;

      resultOf(
        await context.propose({ kind: "lost-writes-snapshot", unit, stay: placementNumber, snapshot }),
      );
    },
  });
}

/** Compares the data of a machine that has returned with the snapshot that replaced them. Nothing waits for the result. */
export function compareLostWrites(context: LeaderContext, grants: Grants): LeaderComponent {
  const { view, clock, controllers, propose, log } = context;
  const retries = new Map<string, { readonly dueMs: number; readonly delayMs: number }>();
  return createQueue<LostWrites>(context, {
    decide: (unit) => {
      const all = view.state.units.has(unit) ? (view.state.newestData.get(unit)?.lostWrites ?? []) : [];
      const open = all.filter(
        ({ snapshot, changes, isOlder }) => snapshot !== undefined && !changes && !isOlder,
      );
      const task = open.find(
        ({ machine, stay: placementNumber }) =>
          controllers.get(machine)?.phase === "ready" &&
          (retries.get(`${unit} ${placementNumber}`)?.dueMs ?? -Infinity) <= clock.now(),
      );

      return task ? { task } : open.length > 0 ? { againMs: POLL_MS } : {};
    },
    perform: async (unit, lost) => {
      if (await noteOlderData(context, unit, lost, "failed")) return;

      const { stay: placementNumber } = lost;
      const key = `${unit} ${placementNumber}`;
      const beganMs = clock.now();

      const outcome = await compare(context, grants, unit, lost).catch((error): Outcome => {
        log("info", `cannot compare the set-aside data: ${describeError(error)}`, { unit });

        // Every user can read the notice, so it omits the cause, which may name files.
        return { problem: error instanceof FlotillaError ? error.message : "see the leader's journal" };
      });

      if ("problem" in outcome) {
        const delayMs = Math.max(
          retries.get(key)?.delayMs ?? RETRY_MS,
          PAUSE_FACTOR * (clock.now() - beganMs),
        );
        retries.set(key, { dueMs: clock.now() + delayMs, delayMs: 2 * delayMs });
        if (outcome.problem === lost.problem) return;
      } else {
        retries.delete(key);
      }

      resultOf(await propose({ kind: "lost-writes-compared", unit, stay: placementNumber, outcome }));
    },
  });
}

async function compare(
  context: LeaderContext,
  grants: Grants,
  unit: string,
  lost: LostWrites,
): Promise<Outcome> {
  const { view, controllers } = context;
  const { machine, stay: placementNumber, directory, snapshot, standby } = lost;
  const by = specOf(view.catalog, unit).backupUnit;
  if (!snapshot || by === undefined) return { problem: "the restored snapshot is not known" };

  const { isBtrfs, kind = "files", hasRestoreHook } = snapshotSpecOf(view.catalog, backupRolesOf(view, by));
  const { excludesFiles, isForStopped } = view.catalog.get(by)?.flotilla.backup ?? {};
  const isPlainCopy = ["files", "redis"].includes(kind) && isForStopped && !excludesFiles && !hasRestoreHook;
  if (!isBtrfs && !isPlainCopy) return { problem: "the snapshot is not a plain copy of the files" };

  // A machine that was declared dead may return with the service still writing.
  const observed = controllers.get(machine)?.units?.of(unit);
  if (view.homeOf(unit) !== machine && observed && isRunning(observed)) {
    return { problem: "the service has not stopped there yet" };
  }

  const runOn = async (id: string | undefined, operation: BackupOperation): Promise<string> => {
    const host = view.state.machines.get(id ?? "");
    if (host && controllers.get(host.id)?.link) return context.backup(host, by, operation, LIMIT_S);
    throw new FlotillaError("machine-away", "a machine that it needs is not connected");
  };

  const readBtrfs = (): Promise<string> => {
    const operation = { do: "btrfs-manifest", directory, snapshot } as const;

    // The failed machine lacks the snapshot if it failed at the end of the transfer.
    return runOn(machine, operation).catch((error) =>
      standby ? runOn(standby, operation) : Promise.reject(error),
    );
  };

  const readRestic = async (): Promise<string> => {
    const holder = view.state.machines.get(standby ?? "");
    const from = holder && routeTo(view, by, holder);
    if (holder && from?.host) await grants.grantTemporarily(unit, holder.id, 1_000 * LIMIT_S);
    return runOn(view.homeOf(by), { do: "restic-manifest", snapshot, from });
  };

  const manifest = await (isBtrfs ? readBtrfs() : readRestic());
  const path = await linkTo(context, machine).locateData(directory, placementNumber);
  if (path === null) return { problem: "the directory was deleted" };

  const output = await runOn(machine, {
    do: "compare",
    path,
    placementNumber,
    manifest,
    bootId: lost.evidence?.bootId,
  });

  const [, files, seconds, extent] = /^compared (\d+) (\d+) (\w+)$/m.exec(output) ?? [];
  if (files === undefined) return { problem: "the machine gave no result" };

  const changes = { files: Number(files), lastWriteAt: 1_000 * Number(seconds) };
  if (extent === "complete") return changes;

  return { ...changes, isPartial: true };
}
