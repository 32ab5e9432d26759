import { z } from "zod";
import { type ProblemKind, problemKinds, severities } from "./health/problem.ts";
import { reason } from "./unit.ts";
import { flag, instant, machineRef, type Of, revision, unitName } from "./words.ts";

// The part of the contract about what the loss of a machine would do.

export const readyQuery = z.object({
  machine: z.string().optional().describe("the id of a machine: only its loss (default: each one's)"),
  look: flag
    .default(true)
    .describe(
      "0: machines are not asked whether they could start the units, and how long units take to start",
    ),
});

const dataLoss = z.discriminatedUnion("kind", [
  z.strictObject({
    kind: z.literal("writes"),
    unit: unitName,
    missingMs: z
      .number()
      .nullable()
      .describe("it starts with a backup that is so old; null: there is none, and it starts without data"),
    isLate: z.boolean().describe("the backup is older than BackupMaxAge= allows"),
  }),
  z.strictObject({
    kind: z.literal("state"),
    unit: unitName,
    directory: z.string().describe("on the disk of its machine, and nothing brings it along"),
  }),
]);

const groupLoss = z.strictObject({
  units: z.array(unitName).describe("the units of one group that are on the machine now"),
  survives: z
    .boolean()
    .describe(
      "it runs here, and would run elsewhere, with its data as far as its units ask for that; or other replicas remain",
    ),
  to: machineRef.nullable().describe("where it would go; null: nowhere"),
  reasons: z.array(reason).describe("why no machine would take it"),
  data: z.array(dataLoss).describe("what it would lack there"),
  mounts: z
    .array(z.strictObject({ unit: unitName, problem: z.string() }))
    .describe("mounts that it needs and that machine could not make, as it says itself"),
  obstacles: z
    .array(z.string())
    .optional()
    .describe("why the start would fail there, such as a missing program"),
  unchecked: z.array(z.string()).optional().describe("needs of the start that could not be checked there"),
  replicas: z
    .strictObject({ left: z.int(), desired: z.int() })
    .optional()
    .describe("for a replica that no machine would take: how many healthy replicas are on other machines"),
  takeoverMs: z
    .number()
    .optional()
    .describe("present if FailoverDelay= makes it wait longer than other groups there"),
  startMs: z
    .number()
    .nullable()
    .describe("how long its units took to start last, after each other where they have to; null: not known"),
});

const problemView = z.strictObject({
  kind: z.enum(Object.keys(problemKinds) as ProblemKind[]),
  severity: z.enum(severities),
  unit: unitName.optional(),
  machine: machineRef.optional(),
  member: z.string().optional(),
  summary: z.string().describe("follows the name of the unit, if there is one"),
  detail: z.string().optional(),
  since: instant.optional(),
});

export const readyAnswer = z.strictObject({
  revision,
  problems: z
    .array(problemView)
    .describe("everything that is wrong now, as flotillactl cluster status shows it"),
  machines: z.array(
    z.strictObject({
      machine: machineRef,
      isUp: z.boolean().describe("false: it is lost already, or about to be"),
      takeoverMs: z
        .number()
        .describe("from its loss until its units may start elsewhere: when its lease is over for certain"),
      hasFence: z.boolean().describe("its fencing device may free them sooner"),
      votes: z
        .strictObject({ left: z.int(), needed: z.int() })
        .nullable()
        .describe("of the members, without the one on this machine; null: none is there"),
      groups: z.array(groupLoss),
      stops: z
        .array(unitName)
        .describe("exclusive units on other machines that would stop, because too few members were left"),
    }),
  ),
  silent: z
    .array(machineRef)
    .describe("machines that would get units, and did not answer whether they could start them"),
  waiting: z
    .array(z.strictObject({ units: z.array(unitName), reasons: z.array(reason) }))
    .describe("launched groups that are on no machine now"),
  failing: z
    .array(
      z.strictObject({ units: z.array(unitName), unit: unitName, machine: machineRef, problem: z.string() }),
    )
    .describe(
      "launched groups of which a unit fails now, is unhealthy or was given up, wherever they would go",
    ),
  lateBackups: z.array(
    z.strictObject({
      unit: unitName,
      by: unitName,
      at: instant.nullable().describe("when the last good one began; null: there is none"),
    }),
  ),
  badBackups: z
    .array(z.strictObject({ unit: unitName, problem: z.string() }))
    .describe("backups that failed their last verification"),
});

export type ReadyAnswer = Of<typeof readyAnswer>;
export type MachineLossView = ReadyAnswer["machines"][number];
export type GroupLossView = MachineLossView["groups"][number];
