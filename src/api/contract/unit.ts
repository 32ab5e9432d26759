// The schemas of the API's requests and answers about units. The server validates requests with them, the client takes
// its types from them, and their descriptions become the API's reference. `unitView` is what every listing shows;
// ../views/unit.ts fills it in.

import { z } from "zod";
import { attachmentBytesMax, attachmentsMax } from "../../core/unit/attachment.ts";
import { backupView } from "../../features/datasets/routes/backup-view.ts";
import { volumeStatus } from "../../features/datasets/routes/volume-status.ts";
import { proxyView, siteFaults } from "../../features/proxy/routes/contract.ts";
import { replicationView } from "../../features/replica-sets/routes/contract.ts";
import {
  acceptDataLoss,
  flag,
  instant,
  leftBehind,
  machineRef,
  memoryShortage,
  type Of,
  revision,
  stale,
  unitName,
} from "./common.ts";
import { UNITS_PER_REQUEST_MAX } from "./parts.ts";

/** Longest unit file in characters; systemd itself refuses lines beyond 1 MiB. */
const maxUnitText = 1024 * 1024;

const fileKind = z.enum(["drop-in", "file"]);

const givenFile = z.strictObject({
  kind: fileKind,
  name: z.string().min(1).max(255),
  text: z.string().max(attachmentBytesMax),
});

/** A unit as a client submits it. */
const givenUnit = z.strictObject({
  name: unitName,
  text: z.string().max(maxUnitText),
  files: z
    .array(givenFile)
    .max(attachmentsMax)
    .optional()
    .describe(
      "drop-ins, and the files listed in File= and Secret=; if omitted, the unit keeps its stored files",
    ),
  filesOf: unitName
    .optional()
    .describe("a unit whose files this unit also receives, such as the template of an instance"),
  secretsOf: unitName
    .optional()
    .describe("a unit, possibly this unit, whose stored secrets are used where `files` omits them"),
  routesOf: z
    .array(unitName)
    .max(UNITS_PER_REQUEST_MAX)
    .optional()
    .describe("services or templates that the client will destroy, and whose routes this unit may declare"),
});

/** Longest wait of one long poll in seconds. */
export const maxWaitSeconds = 30;

const names = z.array(unitName).min(1).max(UNITS_PER_REQUEST_MAX);
export const desiredState = z.enum(["inactive", "loaded", "launched"]);

export const submitRequest = z.strictObject({
  units: z.array(givenUnit).min(1).max(UNITS_PER_REQUEST_MAX),
  desired: desiredState
    .optional()
    .describe("if omitted, a new unit is inactive and an existing unit keeps its state"),
  replace: z.boolean().optional().describe("replace the definitions of existing units"),
  acceptDataLoss,
});

export const desireRequest = z.strictObject({
  names,
  desired: desiredState,
  stop: z
    .boolean()
    .optional()
    .describe(
      "with `loaded`: also stop the units that are loaded already, which systemd may have started; if omitted, what ran only for the stopped units stops with them",
    ),
  keepsJobs: z.boolean().optional().describe("with `launched`: a running target does not run its jobs again"),
});

export const restartRequest = z.strictObject({ names });
export const destroyRequest = z.strictObject({ names });

export const moveRequest = z.strictObject({
  name: unitName,
  machine: z
    .string()
    .min(1)
    .optional()
    .describe("the target machine's ID; if omitted, the cluster chooses another machine"),
  acceptDataLoss,
});

export const moveProgress = z.strictObject({
  step: z.string().describe("the present step of the preparation"),
});

export type MoveProgress = Of<typeof moveProgress>;
export const statusRequest = z.strictObject({ name: unitName });

/** Query of `GET /v1/units`; `after` and `wait` make it a long poll. */
export const unitsQuery = z.object({
  names: z
    .string()
    .transform((text) => [...new Set(text.split(","))])
    .optional()
    .describe("comma-separated unit names; default: all units"),
  text: flag.optional().describe("1: include the unit files"),
  stale: z
    .literal(["0", "1"])
    .optional()
    .describe("1: answer from this member's local state, without quorum"),
  after: z.coerce
    .number()
    .int()
    .min(0)
    .optional()
    .describe("a state revision: wait for a change after this revision"),
  wait: z.coerce
    .number()
    .min(0)
    .max(maxWaitSeconds)
    .optional()
    .describe("the maximum time to wait, in seconds"),
});

export const journalQuery = z.object({
  unit: z.string().min(1).describe("comma-separated unit names"),
  machine: z
    .string()
    .optional()
    .describe("the ID of a machine on which the unit runs or ran; default: the unit's first machine"),
  lines: z.coerce.number().int().min(0).max(100_000).default(10),
  output: z
    .string()
    .regex(/^[a-z-]+$/)
    .default("short")
    .describe("an output format of journalctl(1)"),
  follow: flag.default(false),
});

const observed = z
  .strictObject({
    machine: machineRef,
    load: z.string(),
    active: z.string(),
    sub: z.string(),
    since: z.iso
      .datetime()
      .optional()
      .describe(
        "when the unit entered this state, by the machine's clock; absent if that was before the current leader connected",
      ),
    start: z
      .enum(["due", "under-way", "done"])
      .optional()
      .describe(
        "the progress of the last requested start of a launched unit, or of the restart that a release causes; `done` covers both success and failure",
      ),
    stop: z
      .enum(["due", "done"])
      .optional()
      .describe(
        "the progress of the last requested stop; after `done`, systemd may have started the unit again",
      ),
    failedRequest: z
      .strictObject({ generation: z.number().int(), message: z.string() })
      .optional()
      .describe("why the last start that found the unit running has failed; it is not repeated"),
    leftRunning: z
      .array(unitName)
      .optional()
      .describe("for a stopped unit: the units that it pulled in, and that now run for no launched unit"),
    isCrashing: z.literal(true).optional().describe("it has crashed repeatedly, last within 20 s"),
    isForeign: z.literal(true).optional().describe("the process is the machine's own, and is never stopped"),
  })
  .describe("the systemd state of a unit on one machine; `unknown` while the machine is unreachable");

export const reason = z
  .strictObject({
    machine: z.string().nullable().describe("the machine ID; null if the reason applies to all machines"),
    machineName: z.string().optional().describe("the machine's name, if it has a name"),
    constraint: z
      .string()
      .describe(
        "the cause, such as a unit option; `needed`: the unit is loaded or running only because another unit requires it; `missing`: the unit requires a unit that cannot be placed",
      ),
    message: z.string(),
  })
  .describe("why a unit is not placed or not running");

export const releaseFailure = z
  .strictObject({
    unit: unitName,
    failedOn: z
      .string()
      .optional()
      .describe("the ID of the machine, if the start or the process failed there"),
  })
  .describe("the unit that `reason` describes; absent if no unit failed, or an earlier release recorded it");

const health = z
  .strictObject({
    status: z
      .enum(["starting", "healthy", "unhealthy", "unknown"])
      .describe(
        "`starting`: no check has succeeded yet; `unknown`: the unit is not running, its machine is unreachable, its check cannot run, or the answer is stale",
      ),
    reason: z
      .string()
      .nullable()
      .describe("the reason for the status, such as the output of the last failed check"),
    code: z
      .enum(["crash-loop", "check-unable", "port-taken", "port-unreachable", "slow-start"])
      .optional()
      .describe(
        "`crash-loop`: the unit keeps failing and systemd restarts it; `check-unable`: the check cannot run; " +
          "`port-taken`: another process listens on the unit's port; `port-unreachable`: clients cannot connect to it; " +
          "`slow-start`: the unit has data and is late, but is left to finish its start",
      ),
    isStarting: z
      .literal(true)
      .optional()
      .describe("true if the unit has not been healthy since its start, and sets no limit for that"),
    since: z.iso.datetime().nullable().describe("when the unit became unhealthy"),
  })
  .describe(
    "the result of the unit's HealthCheck=, or `unhealthy` while the unit keeps failing and systemd restarts it; otherwise null",
  );

export const fileView = z.strictObject({
  kind: fileKind,
  name: z.string(),
  mode: z.int(),
  isSecret: z.boolean(),
  text: z.string().optional().describe("absent for a secret"),
});

export const filesVersion = z
  .int()
  .optional()
  .describe("changes with the unit's drop-ins, files and secrets; absent if it has none");

export const unitView = z.strictObject({
  name: z.string(),
  hash: z.string().describe("the SHA-1 hash, as computed by fleet; empty for a destroyed unit"),
  filesVersion,
  description: z.string(),
  compose: z
    .strictObject({ project: z.string(), service: z.string().optional() })
    .optional()
    .describe("the Compose project to which the unit belongs, and the service that it runs"),
  type: z.string(),
  isGlobal: z.boolean(),
  isTemplate: z.boolean(),
  isExclusive: z.boolean(),
  desired: desiredState,
  current: desiredState
    .nullable()
    .describe("null for a global unit, which has a state on each machine, and in a stale answer"),
  machine: machineRef.nullable(),
  movingTo: machineRef
    .nullable()
    .describe("the target of a planned move, until the unit has started successfully there"),
  move: z
    .strictObject({ to: machineRef, step: z.string() })
    .optional()
    .describe("the target and present step of a planned move, including its preparation"),
  endpoints: z
    .array(z.string())
    .optional()
    .describe(
      "for a service of a Compose project: the URLs of its routes, and its published ports as HOST:PORT[/udp]",
    ),
  observed: z.array(observed),
  reasons: z.array(reason),
  health: health.nullable(),
  rests: z
    .enum(["done", "given-up"])
    .nullable()
    .describe(
      "why the unit stays down until it is started again; `done`: a one-time job has completed; `given-up`: the unit has failed and is no longer retried",
    ),
  pending: z
    .string()
    .nullable()
    .describe("the step that the unit is waiting for, such as `failover from m2: lease expires in 3.2 s`"),
  syncVolume: volumeStatus.optional(),
  dependents: z
    .array(unitName)
    .optional()
    .describe("the launched units, except jobs, that its release restarts"),
  startsAfter: unitName.optional().describe("the unit of `After=` that `pending` describes"),
  repair: z
    .enum(["running", "saving"])
    .optional()
    .describe("present while the service is reserved for a command, and while its writes are saved"),
  escapes: z
    .array(
      z.strictObject({
        unit: z.string(),
        pid: z.int(),
        cgroup: z.string(),
        claim: z.string(),
        secondRunOn: z
          .string()
          .optional()
          .describe("the machine that runs it as its own unit of the same name, from the file `claim`"),
      }),
    )
    .optional()
    .describe(
      "processes outside the cluster's units that use `claim`, a directory or port of this exclusive unit",
    ),
  isWalArchiveFailing: z
    .boolean()
    .optional()
    .describe("for a backup unit: true if its PostgreSQL server has stopped archiving WAL"),
  isRepositoryShared: z
    .boolean()
    .optional()
    .describe("for a backup unit: true if another cluster also writes to its repository"),
  downSince: instant
    .optional()
    .describe("when the service lost its machine or its lease; absent once it is ready again"),
  lostWrites: z
    .array(
      z.strictObject({
        at: instant.describe("when the service started without them"),
        missingMs: z.number().nullable().describe("the period that they cover at most; null if unknown"),
        machine: machineRef,
        isMachineRemoved: z.literal(true).optional().describe("the machine is no longer in the cluster"),
        path: z.string(),
        changes: z
          .strictObject({
            files: z.number(),
            lastWriteAt: instant,
            isPartial: z
              .literal(true)
              .optional()
              .describe(
                "the machine may have crashed, so unsynced writes may be missing from the directory too",
              ),
          })
          .optional()
          .describe("how the directory differs from the restored snapshot; absent until they are compared"),
        older: z
          .strictObject({ needsMove: z.boolean().describe("the service is on another machine") })
          .optional()
          .describe(
            "present if the machine has gone back in time, so that the directory has older data instead",
          ),
        comparisonProblem: z.string().optional().describe("why they could not be compared"),
      }),
    )
    .optional()
    .describe("the set-aside directories with writes that a failover may have lost"),
  slowSnapshots: z
    .strictObject({
      durationMs: z.number(),
      pauseMs: z.number().describe("how long the service is paused"),
      remedy: z.string(),
    })
    .optional()
    .describe("the usual cost of a snapshot of the unit's data; absent unless it is high"),
  isRollbackUnfinished: z
    .literal(true)
    .optional()
    .describe("true if an interrupted rollback with data has left the unit stopped"),
  trial: z
    .literal(true)
    .optional()
    .describe(
      "true while a new revision is being verified; the unit is rolled back if the revision does not start",
    ),
  undone: z
    .strictObject({
      hash: z.string(),
      reason: z.string(),
      cause: releaseFailure.optional(),
      hasSnapshot: z.literal(true).optional().describe("the data can be rolled back too"),
    })
    .optional()
    .describe(
      "the revision that failed to start and was rolled back; absent after the next request for the unit",
    ),
  backup: backupView
    .optional()
    .describe("present if the unit has a backup unit, and a backup has completed or is overdue"),
  dataset: z
    .strictObject({
      machine: z.string().describe("the name or address of the machine"),
      directory: z.string(),
      mounts: z
        .array(z.string())
        .optional()
        .describe("the paths that are mounted from the same paths below `directory`"),
    })
    .optional()
    .describe("where the newest data of the service are"),
  migratedBy: unitName
    .optional()
    .describe(
      "a job or service that may have migrated data since the previous revision, which is therefore not restored automatically",
    ),
  archive: backupView
    .optional()
    .describe("the backups in the repository, for a service whose `backup` field describes its standby"),
  knownFault: z
    .string()
    .optional()
    .describe("a known defect of this backup or restore unit, which `flotillactl backup upgrade` fixes"),
  backupOf: z.string().optional().describe("the unit that this unit backs up"),
  partOf: z
    .string()
    .optional()
    .describe("for a unit that the cluster derives: the user's unit, or the replica set, that it belongs to"),
  replicaOf: z
    .string()
    .optional()
    .describe("the unit's template, if its instances are interchangeable and run on separate machines"),
  replication: replicationView.optional(),
  proxy: proxyView.optional(),
  siteFaults: siteFaults.optional(),
  memoryKill: z
    .strictObject({ machine: machineRef, at: instant })
    .optional()
    .describe("the last time that a process of the unit was killed for lack of memory"),
  memoryShortage: memoryShortage
    .extend({ machine: machineRef })
    .optional()
    .describe("present if the unit's machine is short of memory, or its last one while it has none"),
  failoverObstacle: z
    .string()
    .optional()
    .describe("why a failover of the unit's group would fail; only one unit of a group has it"),
  portWarning: z.string().optional().describe("why other machines cannot reach a port of the running unit"),
  loadedFor: unitName
    .optional()
    .describe("for an inactive unit: a unit that requires or activates it, and so keeps it on its machine"),
  runsOnce: z.literal(true).optional().describe("true for a job, which is inactive after it has succeeded"),
  failoverDelayMs: z
    .number()
    .optional()
    .describe("the unit's effective FailoverDelay=, if any; 9999999999000 means infinity"),
  missingCopy: z
    .string()
    .optional()
    .describe("present if no other machine or repository has a snapshot of the service: how to get one"),
  unprotected: z.string().optional().describe("why the unit would start without its data after a failover"),
  portCollisions: z
    .array(z.strictObject({ unit: z.string(), port: z.string(), machine: machineRef }))
    .optional()
    .describe("units on the same machine that declare one of this unit's ports, such as `80` or `53/udp`"),
  claimCollisions: z
    .array(z.strictObject({ unit: z.string(), claim: z.string(), machine: machineRef }))
    .optional()
    .describe("the same for its other claims, such as `the container name cache`"),
  isInterrupted: z
    .literal(true)
    .optional()
    .describe(
      "set for a handler of another unit that was launched, and running or failed, when it was stopped",
    ),
  isDestroyed: z.boolean().describe("true if the unit was destroyed but is still being stopped"),
  text: z.string().optional().describe("the unit file"),
  files: z
    .array(fileView)
    .optional()
    .describe("drop-ins and files submitted with the unit; present together with `text`, if there are any"),
});

export const unitsAnswer = z.strictObject({ revision, stale: stale.optional(), units: z.array(unitView) });

export const submitOutcome = z.enum(["created", "replaced", "unchanged", "differs"]);

export const submitAnswer = z.strictObject({
  revision,
  units: z.array(
    z.strictObject({
      name: z.string(),
      outcome: submitOutcome,
      filesVersion,
      warnings: z
        .array(
          z.strictObject({
            dropIn: z
              .string()
              .optional()
              .describe("the drop-in, such as app.service.d/x.conf; absent for the unit file itself"),
            line: z.int(),
            message: z.string(),
          }),
        )
        .describe("warnings about the unit file, with line numbers"),
    }),
  ),
});

export const revisionAnswer = z.strictObject({ revision });

export const moveAnswer = revisionAnswer.extend({
  machine: machineRef,
  units: z
    .array(z.string())
    .describe("all units that move; empty if the whole group is already on the machine"),
  failing: z
    .array(z.string())
    .optional()
    .describe("the other units of the group that were failing before the move"),
  leftBehind,
});

export const statusAnswer = z.strictObject({
  outputs: z.array(
    z.strictObject({
      machine: machineRef,
      exitCode: z.int().describe("the exit status of systemctl; 1 if it could not be run"),
      stdout: z.string(),
      problem: z.string().optional().describe("why systemctl could not be run"),
    }),
  ),
});

export type DesiredState = z.infer<typeof desiredState>;
export type SubmitRequest = z.infer<typeof submitRequest>;
export type Observed = Of<typeof observed>;

/** With the constraint `needed`, the reason explains instead why a unit runs although nobody requested it. */
export type Reason = Of<typeof reason>;
export type UnitView = Of<typeof unitView>;
export type SubmitAnswer = Of<typeof submitAnswer>;
export type MoveAnswer = Of<typeof moveAnswer>;
export type StatusAnswer = Of<typeof statusAnswer>;

export const historyEntryView = z
  .strictObject({
    machine: machineRef.describe("the machine, with its address at that time and its current name"),
    since: instant.describe("when the unit was placed on the machine, before it was started"),
    reason: z.string().nullable().describe("why the unit was placed on the machine; null if not recorded"),
    basis: z
      .union([
        z.strictObject({ kind: z.enum(["move", "failover", "instances", "load"]) }),
        z.strictObject({ kind: z.literal("peer"), unit: unitName }),
        z.strictObject({ kind: z.literal("metadata"), keys: z.array(z.string()) }),
      ])
      .optional()
      .describe("the rule that `reason` describes; absent if an earlier release placed the unit"),
    until: instant
      .nullable()
      .describe("when the unit was released from the machine; null for the current placement"),
    why: z.string().nullable().describe("why the unit left the machine"),
    wasMovedManually: z.literal(true).optional().describe("the unit left because an operator moved it"),
    proof: z
      .enum(["stopped", "new-boot", "fence-device", "lease-bound", "operator"])
      .nullable()
      .describe("the kind of proof that the unit no longer runs on the machine"),
    proven: z.string().nullable().describe("a description of the proof"),
    isAwayLowerBound: z
      .literal(true)
      .optional()
      .describe("no leader saw the downtime begin, so it may have been longer than awayMs"),
    awayMs: z
      .number()
      .nullable()
      .describe(
        "the downtime before this placement, counted from when the previous machine stopped answering, the move was committed, or the unit was stopped; excludes the start time; null if the unit was new or was not meant to run",
      ),
    missingMs: z
      .number()
      .optional()
      .describe(
        "the data loss window of the snapshot that this placement started from: the time from the start of the snapshot until the unit was last seen running; absent if no snapshot was restored or the window is unknown",
      ),
    outages: z
      .array(z.strictObject({ since: instant, downMs: z.number().nullable() }))
      .optional()
      .describe(
        "the last ten times that the service was restarted on this machine because its lease had expired; `downMs` is null until it is ready again",
      ),
  })
  .describe("a placement of the unit; times come from the leaders' clocks");

export const historyAnswer = z.strictObject({
  revision,
  unit: unitName,
  isGlobal: z.boolean().describe("true for a global unit, which has no placement history"),
  stays: z.array(historyEntryView).describe("the last ten placements, oldest first"),
});

export type HistoryEntryView = Of<typeof historyEntryView>;
export type HistoryAnswer = Of<typeof historyAnswer>;
