import { z } from "zod";
import { attachmentBytesMax, attachmentsMax } from "../../unit/attachment.ts";
import { UNITS_PER_REQUEST_MAX } from "./parts.ts";
import { acceptDataLoss, flag, machineRef, type Of, revision, stale, unitName } from "./words.ts";

// The part of the contract about units.

/** Longest unit file in characters; systemd itself refuses lines beyond 1 MiB. */
export const maxUnitText = 1024 * 1024;
/** Longest wait of one long poll in seconds. */
export const maxWaitSeconds = 30;

const names = z.array(unitName).min(1).max(UNITS_PER_REQUEST_MAX);
export const desiredState = z.enum(["inactive", "loaded", "launched"]);

const fileKind = z.enum(["drop-in", "file"]);
const givenFile = z.strictObject({
  kind: fileKind,
  name: z.string().min(1).max(255),
  text: z.string().max(attachmentBytesMax),
});

export const submitRequest = z.strictObject({
  units: z
    .array(
      z.strictObject({
        name: unitName,
        text: z.string().max(maxUnitText),
        files: z
          .array(givenFile)
          .max(attachmentsMax)
          .optional()
          .describe(
            "drop-ins, and the files that File= and Secret= name; left out: the unit keeps those that the cluster has",
          ),
        filesOf: unitName
          .optional()
          .describe("a unit whose files it gets as well, such as the template of an instance"),
        secretsOf: unitName
          .optional()
          .describe("a unit, such as itself, whose secrets it gets where `files` lacks them"),
      }),
    )
    .min(1)
    .max(UNITS_PER_REQUEST_MAX),
  desired: desiredState.optional().describe("left out: a new unit is inactive, a known one keeps its state"),
  replace: z.boolean().optional().describe("replace the contents of units that the cluster has"),
  acceptDataLoss,
});
export const desireRequest = z.strictObject({ names, desired: desiredState });
export const restartRequest = z.strictObject({ names });
export const destroyRequest = z.strictObject({ names });
export const moveRequest = z.strictObject({
  name: unitName,
  machine: z.string().min(1).optional().describe("its id; left out: the cluster chooses another machine"),
  acceptDataLoss,
});
export const statusRequest = z.strictObject({ name: unitName });

/** Query of `GET /v1/units`; `after` and `wait` make it a long poll. */
export const unitsQuery = z.object({
  names: z
    .string()
    .transform((text) => [...new Set(text.split(","))])
    .optional()
    .describe("separated by commas; left out: every unit"),
  text: flag.optional().describe("1: with the unit files"),
  stale: z
    .literal(["0", "1"])
    .optional()
    .describe("1: answered from what this member knows, without a majority"),
  after: z.coerce
    .number()
    .int()
    .min(0)
    .optional()
    .describe("a revision: the answer waits for a change after it"),
  wait: z.coerce.number().min(0).max(maxWaitSeconds).optional().describe("longest wait, in seconds"),
});
export const journalQuery = z.object({
  unit: z.string().min(1).describe("names of units, separated by commas"),
  machine: z
    .string()
    .optional()
    .describe("the id of a machine where the unit is or was; left out: its first machine"),
  lines: z.coerce.number().int().min(0).max(100_000).default(10),
  output: z
    .string()
    .regex(/^[a-z-]+$/)
    .default("short")
    .describe("a format of journalctl(1)"),
  follow: flag.default(false),
});

export const observed = z
  .strictObject({
    machine: machineRef,
    load: z.string(),
    active: z.string(),
    sub: z.string(),
    since: z.iso
      .datetime()
      .optional()
      .describe("when it came into this state, by the machine's clock; absent: before this leader connected"),
    start: z
      .enum(["due", "under-way", "done"])
      .optional()
      .describe(
        "progress of the last requested start of a launched unit; `done`, whether it succeeded or failed",
      ),
  })
  .describe("systemd's words for a unit on one machine; `unknown` while the machine is unreachable");
export const reason = z
  .strictObject({
    machine: z.string().nullable().describe("its id; null: everywhere"),
    machineName: z.string().optional().describe("the name of that machine, if it has one"),
    constraint: z
      .string()
      .describe(
        "what causes it, such as an option of the unit; `needed`: another unit needs it, so it is loaded or runs without being asked for; `missing`: it waits for a unit that no machine can take",
      ),
    message: z.string(),
  })
  .describe("why a unit is not placed or not running");
export const health = z
  .strictObject({
    status: z
      .enum(["starting", "healthy", "unhealthy", "unknown"])
      .describe(
        "`starting`: no check has succeeded yet; `unknown`: it does not run, its machine is unreachable, or only the leader knows it",
      ),
    reason: z
      .string()
      .nullable()
      .describe("what is wrong, such as the output of the last check if it failed"),
    since: z.iso.datetime().nullable().describe("since when it is unhealthy"),
  })
  .describe(
    "the result of its HealthCheck=, or `unhealthy` while it keeps failing and systemd restarts it; null: neither",
  );
export const backupView = z
  .strictObject({
    by: z.string().describe("the unit that saves it, by its [X-Flotilla] Backup="),
    at: z.iso.datetime().nullable().describe("when the last good run began; null: none yet"),
    isLate: z.boolean().describe("older than BackupMaxAge= allows"),
    failingSince: z.iso
      .datetime()
      .optional()
      .describe("every run since then has failed; absent: the last run did not fail"),
    copiedTo: machineRef
      .optional()
      .describe("the machine on whose disk the copies are; absent: they are in a store"),
    verifiedAt: z.iso
      .datetime()
      .nullable()
      .describe(
        "when the latest snapshot was last restored into a scratch directory and found good; null: never",
      ),
    verifiedSnapshot: z.string().nullable().describe("the snapshot that was good then"),
    problem: z
      .string()
      .nullable()
      .describe("why the last verification has failed; null: it has not, or there was none"),
  })
  .describe("the last good backup");
export const fileView = z.strictObject({
  kind: fileKind,
  name: z.string(),
  mode: z.int(),
  isSecret: z.boolean(),
  text: z.string().optional().describe("absent for a secret"),
});
export const unitView = z.strictObject({
  name: z.string(),
  hash: z.string().describe("SHA1 as fleet computes it; empty for a destroyed unit"),
  description: z.string(),
  type: z.string(),
  isGlobal: z.boolean(),
  isTemplate: z.boolean(),
  isExclusive: z.boolean(),
  desired: desiredState,
  current: desiredState
    .nullable()
    .describe("null for a global unit, which has a state on every machine, and if only the leader knows it"),
  machine: machineRef.nullable(),
  movingTo: machineRef
    .nullable()
    .describe("the target of a planned move, until the unit has run there for a moment"),
  observed: z.array(observed),
  reasons: z.array(reason),
  health: health.nullable(),
  rests: z
    .enum(["done", "given-up"])
    .nullable()
    .describe(
      "why it stays down until it is started again; `done`: it runs once, and has succeeded; `given-up`: it failed too often",
    ),
  pending: z
    .string()
    .nullable()
    .describe("what is being waited for: `takeover from m2: lease bound in 3.2 s`"),
  trial: z
    .literal(true)
    .optional()
    .describe(
      "its contents were replaced while it ran; the former ones come back if the new ones do not start",
    ),
  undone: z
    .strictObject({ hash: z.string(), reason: z.string() })
    .optional()
    .describe(
      "the contents that did not start, and were replaced by the former ones; absent once the unit is asked for again",
    ),
  backup: backupView.optional().describe("present if another unit saves it, and has done so or is too late"),
  archive: backupView.optional().describe("the repository of a service whose `backup` is its standby"),
  knownFault: z
    .string()
    .optional()
    .describe("a fault of this backup or restore unit that `flotillactl backup upgrade` fixes"),
  backupOf: z.string().optional().describe("the unit that this unit backs up"),
  replicaOf: z
    .string()
    .optional()
    .describe("its template, if the instances are interchangeable and kept on separate machines"),
  runsOnce: z.literal(true).optional().describe("a job, which is inactive after it has succeeded"),
  failoverDelayMs: z.number().optional().describe("its effective FailoverDelay=; absent: none"),
  unprotected: z.string().optional().describe("why it would start without its data after a failover"),
  isDestroyed: z.boolean().describe("its record is gone, but it is still being stopped"),
  text: z.string().optional().describe("the unit file"),
  files: z
    .array(fileView)
    .optional()
    .describe(
      "drop-ins and files that were submitted with it; present together with `text`, if there are any",
    ),
});
export const unitsAnswer = z.strictObject({ revision, stale: stale.optional(), units: z.array(unitView) });

export const submitOutcome = z.enum(["created", "replaced", "unchanged", "differs"]);
export const submitAnswer = z.strictObject({
  revision,
  units: z.array(
    z.strictObject({
      name: z.string(),
      outcome: submitOutcome,
      warnings: z
        .array(
          z.strictObject({
            dropIn: z
              .string()
              .optional()
              .describe("such as app.service.d/x.conf; left out: the unit file itself"),
            line: z.int(),
            message: z.string(),
          }),
        )
        .describe("problems that its author should know, with their lines"),
    }),
  ),
});
export const revisionAnswer = z.strictObject({ revision });
export const moveAnswer = revisionAnswer.extend({
  machine: machineRef,
  units: z.array(z.string()).describe("all units that move there; empty if the whole group is there already"),
});
export const statusAnswer = z.strictObject({
  outputs: z.array(
    z.strictObject({
      machine: machineRef,
      exitCode: z.int().describe("of systemctl; 1 if it could not run"),
      stdout: z.string(),
      problem: z.string().optional().describe("why systemctl could not run"),
    }),
  ),
});

export type DesiredState = z.infer<typeof desiredState>;
export type SubmitRequest = z.infer<typeof submitRequest>;
/** Systemd's words for a unit on one machine. */
export type Observed = Of<typeof observed>;
/**
 * Why a unit is not placed or not running: on one machine, or everywhere when `machine` is null. The constraint `needed` says why
 * a unit is loaded or runs without being asked for.
 */
export type Reason = Of<typeof reason>;
export type UnitView = Of<typeof unitView>;
export type BackupView = Of<typeof backupView>;
export type SubmitAnswer = Of<typeof submitAnswer>;
export type MoveAnswer = Of<typeof moveAnswer>;
export type StatusAnswer = Of<typeof statusAnswer>;
