// The endpoints behind `flotillactl backup`. The leader finds the backup unit and the machine of a service, runs the
// operation there, and answers when it has ended. A restore consists of several such requests, which the client sends
// in order. ../scripts/backup-commands.ts builds the command lines.

import { z } from "zod";
import { machineRef, type Of, unitName } from "../../../api/contract/common.ts";
import { confirmed, type Leading, machineRefOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { viewBackup } from "../../../api/views/unit.ts";
import { hooksOf } from "../../../core/feature.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import type { RequestContext } from "../../../core/leader/requests/requests.ts";
import { withDeadline } from "../../../core/machine/ssh/lifetime.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { FlotillaError } from "../../../util/error.ts";
import { linkTo } from "../controller/link.ts";
import { explainNewStandby, listHistory, openSnapshot } from "../controller/snapshot-history.ts";
import { awaitFirstStandby } from "../controller/standbys.ts";
import { recordVerification } from "../controller/verifications.ts";
import {
  checkRestoreInto,
  chooseOlderData,
  chooseSnapshot,
  mountsNeededBy,
  noOlderData,
  restoreTargetOf,
  SET_ASIDE,
} from "../decisions/restore.ts";
import { type BackupRoles, backupRolesOf, recordOf, snapshotSpecOf, verifierOf } from "../decisions/spec.ts";
import { isSavedAsStopped, isStopped, stoppedBackupUnitsOf } from "../decisions/stopped-backup.ts";
import { archivedBy, BACKUP_S_MAX, derivedNames } from "../options/data.ts";
import {
  type BackupOperation,
  type FormerStandby,
  type IntoTarget,
  snapshotsIn,
} from "../scripts/backup-commands.ts";
import { backupView } from "./backup-view.ts";

const snapshotId = z.string().regex(/^(latest|[0-9a-f]{4,64})$/, "must be `latest` or a snapshot ID");

const limitS = z.int().min(1).max(BACKUP_S_MAX).default(600).describe("timeout in seconds");

const backupRequest = z.strictObject({
  unit: unitName.describe("the service or its backup unit"),
  do: z
    .enum(["init", "list", "run", "complete", "verify", "ask", "asked", "withdraw"])
    .describe(
      "`complete`: wait for the final backup of a stopped service; `ask`: restore the snapshot at the next start, or at once for a replica set; `asked`: report which requested snapshot was restored; `withdraw`: cancel `ask`",
    ),
  snapshot: z
    .string()
    .regex(/^(latest|set-aside|[0-9a-f]{4,64})$/, "must be `latest` or a snapshot ID")
    .optional()
    .describe(
      "for `verify` and `ask`; default: the latest snapshot. For `list`: read the replica that has this snapshot of a release. `set-aside`: the older data of a restored disk",
    ),
  time: z.iso
    .datetime({ offset: true })
    .optional()
    .describe(
      "for `ask`: recover PostgreSQL to this point in time; for `list`: fail unless the unit supports point-in-time recovery",
    ),
  limitS,
});

const backupAnswer = z.strictObject({
  unit: unitName.describe("the service that is backed up"),
  by: unitName.describe("the backup unit"),
  machine: machineRef.describe("the machine on which the action ran"),
  launched: z.array(unitName).describe("launched units that are down during a restore"),
  isStopped: z.boolean().optional().describe("the service is stopped"),
  output: z.string().describe("output of the action; for list, why snapshots may be missing"),
  checked: z
    .array(z.string())
    .optional()
    .describe("only for verify: what was checked, such as `bytes only` or `the PostgreSQL database`"),
  backup: backupView.optional().describe("only for list"),
  snapshots: z
    .array(
      z.strictObject({
        id: z.string(),
        time: z.string().describe("when the backup started"),
        host: z.string(),
        bytes: z.number().nullable().describe("total size of the files; null with restic before 0.17"),
        isForeign: z.boolean().optional().describe("true if another live cluster took it; `latest` skips it"),
      }),
    )
    .describe("oldest first; only for list and ask"),
});

const restoreIntoRequest = z.strictObject({
  unit: unitName.describe("the service whose snapshot is read, or its backup unit"),
  into: unitName.describe("the service whose data are replaced"),
  do: z
    .enum(["check", "stage", "swap", "keep", "revert"])
    .describe(
      "`check`: fail unless the services match; `stage`: copy the snapshot next to the directory of `into`; `swap`: replace that directory while the service is stopped, or at once for a replica set; `keep`: finish after a single service has started; `revert`: undo `stage`, and `swap` of a stopped single service",
    ),
  attempt: z
    .string()
    .regex(/^[0-9a-f]{8,32}$/, "must be 8 to 32 hexadecimal digits")
    .describe("a random ID that is the same in all steps of one restore"),
  snapshot: snapshotId.default("latest").describe("for `stage`"),
  time: z.iso
    .datetime({ offset: true })
    .optional()
    .describe("for `check` and `stage`: recover PostgreSQL to this point in time"),
  limitS,
});

const restoreIntoAnswer = z.strictObject({
  unit: unitName.describe("the service whose data are replaced"),
  machine: machineRef.describe("its machine"),
  launched: z.array(unitName).describe("launched units that are down during `swap`"),
  mounts: z
    .array(z.strictObject({ name: unitName, desired: z.enum(["inactive", "loaded"]) }))
    .describe("mounts that would stop with the service, and must be launched from `stage` to the last step"),
});

export type RestoreIntoRequest = z.input<typeof restoreIntoRequest>;
export type RestoreIntoAnswer = Of<typeof restoreIntoAnswer>;
export type BackupRequest = z.input<typeof backupRequest>;
export type BackupAnswer = Of<typeof backupAnswer>;

export const backupRoutes = [
  route("POST /v1/backups", "operate", {
    summary: "Run, list or verify the backups of a unit, or request a restore",
    body: backupRequest,
    answer: backupAnswer,
    handle: async ({ leading, body, key }) => {
      await confirmed(leading);
      const backupRoles = backupRolesOf(leading.leader.view, body.unit);
      const { by, unit, launched } = backupRoles;
      if (body.time !== undefined) expectPointInTime(leading, backupRoles, body.do);

      const home = homeOf(leading, backupRoles);

      const perform = (operation: BackupOperation) =>
        leading.machineRequests.backup(home, by, operation, body.limitS);

      const known = {
        unit,
        by,
        launched: [...launched],
        isStopped: isStopped(leading.leader.view, unit),
        machine: machineRefOf(leading, home.id),
        output: "",
        snapshots: [],
      };

      const ask = async (request: Extract<BackupOperation, { do: "ask" }>): Promise<void> => {
        const { clients } = leading.leader;
        clients.expectWaiting(key);
        await perform(request);
        if (clients.hasLeft(key)) await perform({ do: "withdraw", restore: request.restore });
        clients.expectWaiting(key);
      };

      if (body.snapshot === SET_ASIDE && (body.do === "list" || body.do === "ask")) {
        const directory = await locateOlderData(leading.leader, unit, home.id, body.time);
        if (body.do === "ask") {
          await ask({ do: "ask", restore: restorerOf(backupRoles), snapshot: SET_ASIDE, directory });
        }

        return { ...known, output: SET_ASIDE };
      }

      const list = (from?: FormerStandby) =>
        perform({ do: "list", from }).catch((error) =>
          from ? Promise.reject(error) : explainNewStandby(leading.leader, backupRoles, error),
        );

      const open = () => openSnapshot(leading.leader, backupRoles, list, body);
      switch (body.do) {
        case "run":
          return { ...known, output: await runBackup(leading, backupRoles, body) };
        case "complete":
          return completeBackups(leading.leader, unit, body.limitS).then(() => known);
        case "list": {
          const { snapshots, problems } = await listHistory(leading.leader, backupRoles, list, body.snapshot);
          const backup = viewBackup(leading.leader.view, recordOf(backupRoles));
          return { ...known, ...backup, snapshots, output: problems.join("\n") };
        }
        case "init":
          return { ...known, output: await perform({ do: "init" }) };
        case "verify": {
          const isLatest = (body.snapshot ?? "latest") === "latest";

          // The recorded result is about the snapshot that a failover would restore.
          const { found, from } = isLatest
            ? { found: chooseSnapshot(snapshotsIn(await list()), "latest"), from: undefined }
            : await open();

          const verified = perform({
            do: "verify",
            snapshot: found.id,
            from,
            restore: verifierOf(backupRoles),
          });

          const about = { unit: recordOf(backupRoles), by, machine: home.id };
          const output = await (isLatest
            ? recordVerification(leading.leader, about, found.id, verified)
            : verified);
          return { ...known, output, checked: checksIn(output) };
        }
        case "ask": {
          const restore = isReplicated(leading, unit) ? undefined : restorerOf(backupRoles);
          const { found, from } = await open();
          const wanted = { snapshot: found.id, time: body.time };

          if (restore === undefined) {
            await perform({ do: "stage", ...wanted });
            await adoptStaged(
              leading.requests,
              { template: unit, machine: home.id, snapshot: found.id },
              key,
            );
          } else {
            await ask({ do: "ask", restore, from, ...wanted });
          }

          return { ...known, output: found.id, snapshots: [found] };
        }
        case "asked": {
          const output = await perform({ do: "asked", restore: restorerOf(backupRoles) });
          await reportRestore(leading.leader, unit, home.id, output.trim());
          return { ...known, output };
        }
        case "withdraw": {
          const restore = restorerOf(backupRoles);

          // A restore that has read the request would replace the data when its download ends.
          const { link, units } = leading.leader.controllers.get(home.id) ?? {};
          const output = await perform({ do: "withdraw", restore });
          if (units?.of(restore).active === "activating") await link?.stop(restore);
          return { ...known, output };
        }
      }
    },
  }),
  // This is not an action of POST /v1/backups, so that no mistake can turn it into a restore of the source.
  route("POST /v1/backups/into", "operate", {
    summary: "Take one step of restoring a snapshot of one service into another",
    body: restoreIntoRequest,
    answer: restoreIntoAnswer,
    handle: async ({ leading, body, key, signal }) => {
      await confirmed(leading);
      const { leader, machineRequests, requests } = leading;
      const { attempt, limitS, time } = body;
      const roles = restoreTargetOf(leader.view, body.into);
      const { unit, by, restore, launched } = roles;
      const home = homeOf(leading, roles);
      const target: IntoTarget = { attempt, service: unit, restore, settings: verifierOf(roles) };
      const mounts = mountsNeededBy(leader.view, unit);
      const answer = { unit, machine: machineRefOf(leading, home.id), launched: [...launched], mounts };

      if (body.do === "check" || body.do === "stage") {
        const source = backupRolesOf(leader.view, body.unit);
        const form = checkRestoreInto(leader.view, source, roles);
        if (time !== undefined) expectPointInTime(leading, source, "ask");
        if (body.do === "check") return answer;

        const sender = homeOf(leading, source);

        const list = (from?: FormerStandby) =>
          machineRequests.backup(sender, source.by, { do: "list", from }, limitS);

        const { found, from } = await openSnapshot(leader, source, list, body);
        const transfer = {
          source: { service: source.unit, by: source.by, settings: verifierOf(source) },
          owners: ownersAt(leader, source.unit, Date.parse(found.time), sender.id),
          target: { ...target, by },
          ...{ ...form, snapshot: found.id, time, limitS, ...(from && { from }) },
        };

        await machineRequests.transfer(sender, home, transfer, signal);
        return answer;
      }

      const origin = (await machineRequests.backup(home, by, { do: body.do, ...target }, limitS)).trim();
      if (body.do === "swap" && leader.view.state.replicaSets.has(unit)) {
        await adoptStaged(requests, { template: unit, machine: home.id, snapshot: origin }, key);
      }

      if (body.do === "keep") {
        const event = { kind: "data-rewound", unit, machine: home.id, snapshot: origin } as const;
        resultOf(await leader.propose(event, `restored/${unit}/${attempt}`));
      }

      return answer;
    },
  }),
];

/** A snapshot has the IDs of the machine on which the service was placed at that time, which need not be its present one. */
function ownersAt({ view: { state } }: Leader, unit: string, atMs: number, home: string) {
  const { byMachine = {} } = state.dataOwners.get(unit) ?? {};
  const { machine = home } = state.stays.get(unit)?.findLast(({ since }) => since <= atMs) ?? {};
  return byMachine[machine] ?? byMachine[home];
}

/** A standby that is away must not keep the snapshot from the repository. */
async function saveWithEach(units: readonly string[], save: (by: string) => Promise<void>): Promise<void> {
  const errors: unknown[] = [];
  for (const by of units) await save(by).catch((error) => errors.push(error));
  if (errors.length > 0) throw errors[0];
}

function completeBackups(
  { view, clock, stoppedBackups }: Leader,
  unit: string,
  limitS: number,
): Promise<void> {
  const work = saveWithEach(stoppedBackupUnitsOf(view, unit), stoppedBackups.complete);
  return withDeadline(work, { clock, limitMs: limitS * 1_000, what: "the final snapshot", at: unit });
}

/** Runs the backup unit, or for the name of a service all of its backup units. */
async function runBackup(
  leading: Leading,
  roles: BackupRoles,
  request: Of<typeof backupRequest>,
): Promise<string> {
  const { leader, machineRequests } = leading;
  const { unit, by } = roles;
  const { limitS } = request;
  const isWhole = request.unit === archivedBy(by);
  const able = isStopped(leader.view, unit) ? stoppedBackupUnitsOf(leader.view, unit) : [];

  if (able.includes(by)) {
    await saveWithEach(isWhole ? able : [by], (one) => leader.stoppedBackups.save(one, limitS));
    expectSaved(leader, roles);
    return "";
  }

  const home = homeOf(leading, roles);
  expectRunning(leading, roles, home.id);
  await awaitFirstStandby(leader, unit);

  const output = await machineRequests.backup(home, by, { do: "run" }, limitS);

  // The standby comes last, so that its replica is as recent as possible.
  if (isWhole) await machineRequests.backup(home, derivedNames(unit).backup, { do: "run" }, limitS);
  return output;
}

function expectSaved({ view }: Leader, { unit, by }: BackupRoles): void {
  if (isSavedAsStopped(view, by)) return;
  if (!view.state.newestData.has(unit)) throw new FlotillaError("backup-empty", `${unit} has no data yet`);

  throw new FlotillaError(
    "backup-not-running",
    `cannot back up ${unit} because it has not run on its present machine`,
    {
      hint: "start it first, which restores its data there",
    },
  );
}

/** A snapshot that is ready beside the directory of a replica set's instance. */
type StagedSnapshot = Readonly<Record<"template" | "machine" | "snapshot", string>>;

declare module "../../../core/leader/requests/hooks.ts" {
  interface RequestHooks {
    /** Replaces the data of a replica set by the snapshot. */
    adoptStaged?(context: RequestContext, staged: StagedSnapshot, key: string): Promise<void>;
  }
}

async function adoptStaged(context: RequestContext, staged: StagedSnapshot, key: string): Promise<void> {
  for (const hooks of hooksOf("requests")) await hooks.adoptStaged?.(context, staged, key);
}

/** The recorded path may be out of date, because a move to that machine renames the directory. */
async function locateOlderData(leader: Leader, unit: string, home: string, time?: string): Promise<string> {
  if (time !== undefined) {
    throw new FlotillaError("restore-time-invalid", "set-aside data cannot be restored to a time");
  }

  const { directory, stay } = chooseOlderData(leader.view, unit, home);
  const path = await linkTo(leader, home).locateData(directory, stay);
  if (path === null) throw noOlderData(unit);
  return path;
}

/** What a verification has checked, from its lines `checked: ...`. */
const checksIn = (output: string): string[] => [...new Set(output.match(/(?<=^checked: ).+/gm))];

const isReplicated = ({ leader }: Leading, unit: string): boolean => leader.view.state.replicaSets.has(unit);

/** Records a completed restore as an event, once for each start of the service. */
async function reportRestore(
  { view, propose }: Leader,
  unit: string,
  machine: string,
  snapshot: string,
): Promise<void> {
  if (snapshot === "none") return;
  const key = `restored/${unit}/${view.state.placements.get(unit)?.generation}`;
  resultOf(await propose({ kind: "data-rewound", unit, machine, snapshot }, key));
}

function homeOf({ leader }: Leading, { by }: BackupRoles) {
  const { placements, machines } = leader.view.state;
  const home = machines.get(placements.get(by)?.machine ?? "");
  if (home) return home;

  throw new FlotillaError("unit-not-loaded", `${by} is not placed on any machine`, {
    hint: `run flotillactl load ${by}, or start its timer`,
  });
}

/** Refuses to back up a unit that does not run. systemd would skip the backup, and count that as a success. */
function expectRunning({ leader }: Leading, { unit }: BackupRoles, machine: string): void {
  if (parseUnitName(unit).isTemplate) {
    expectInstance(leader, unit);
    return;
  }

  const active = leader.controllers.get(machine)?.units?.of(unit).active;
  if (active === "active") return;

  throw new FlotillaError(
    "backup-not-running",
    `cannot back up ${unit} because it is not running (state: ${active ?? "unknown"})`,
    {
      hint: isStopped(leader.view, unit)
        ? "its backups need the running service: start it first"
        : "start the unit first, or stop it to save its data as they are",
    },
  );
}

/** A template can be backed up while any of its instances runs, on any machine. */
function expectInstance({ view, controllers }: Leader, unit: string): void {
  const isUp = ([name, { machine }]: readonly [string, { readonly machine: string }]) =>
    parseUnitName(name).template === unit && controllers.get(machine)?.units?.of(name).active === "active";

  if ([...view.state.placements].some(isUp)) return;

  throw new FlotillaError("backup-not-running", `cannot back up ${unit} because no instance is running`, {
    hint: `start an instance, such as ${unit.replace("@.", "@1.")}`,
  });
}

/** Any other restore unit would ignore the time, and restore the whole snapshot. */
function expectPointInTime(leading: Leading, roles: BackupRoles, action: string): void {
  if (action !== "ask" && action !== "list") {
    throw new FlotillaError("restore-time-invalid", `the action ${action} does not accept a time`);
  }

  const restore = isReplicated(leading, roles.unit) ? roles.by : restorerOf(roles);
  if (snapshotSpecOf(leading.leader.view.catalog, roles).hasPointInTimeRecovery) return;

  throw new FlotillaError("restore-time-invalid", `${restore} does not support point-in-time recovery`, {
    hint: "point-in-time recovery requires PostgreSQL with restic: render restore.service again with --set kind=postgresql, and load it with --replace",
  });
}

function restorerOf({ unit, restore }: BackupRoles): string {
  if (restore !== undefined) return restore;

  throw new FlotillaError("restore-none", `${unit} has no restore unit`, {
    hint: "make the service require a unit with Restore= in [X-Flotilla]; see flotillactl templates restore.service",
  });
}
