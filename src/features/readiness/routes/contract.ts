// The query and the answer of GET /v1/ready. The answer says, for each machine, what would happen to each of its groups
// if that machine failed now. ../routes.ts computes it.

import { z } from "zod";
import {
  flag,
  instant,
  localDirectory,
  machineRef,
  type Of,
  revision,
  unitName,
} from "../../../api/contract/common.ts";
import { type ProblemKind, problemKinds, severities } from "../../../api/contract/problem.ts";
import { reason } from "../../../api/contract/unit.ts";

export const readyQuery = z.object({
  machine: z
    .string()
    .optional()
    .describe("a machine ID: simulate only the failure of this machine; default: each machine in turn"),
  look: flag
    .default(true)
    .describe("0: do not contact the machines to check start requirements and start times"),
});

const dataLoss = z.discriminatedUnion("kind", [
  z.strictObject({
    kind: z.literal("writes"),
    unit: unitName,
    missingMs: z
      .number()
      .nullable()
      .describe(
        "the age of the backup that the unit would start from; null if there is no backup and the unit would start without data",
      ),
    isUndated: z.literal(true).optional().describe("there is a backup, but its age is unknown"),
    isLate: z.boolean().describe("the backup is older than BackupMaxAge= allows"),
    isCopy: z.literal(true).optional().describe("the snapshot is on a standby, and not in a repository"),
    standby: z.string().optional().describe("the name or address of that standby"),
  }),
  localDirectory.extend({
    kind: z.literal("state"),
    isDisposable: z.literal(true).optional().describe("MaxDataLoss=infinity allows the loss"),
    remedy: z.string().optional().describe("what to do, if the unit file is not the cause"),
  }),
]);

const projects = z
  .array(z.strictObject({ name: z.string(), services: z.array(z.string()), units: z.array(unitName) }))
  .optional()
  .describe("the Compose projects to which units of the group belong");

const groupLoss = z.strictObject({
  projects,
  units: z.array(unitName).describe("the units of one group that are currently on the machine"),
  survives: z
    .boolean()
    .describe(
      "true if the group is running and would fail over, with its data where that is configured, or if other replicas remain",
    ),
  to: machineRef.nullable().describe("the failover target; null if there is no target"),
  afterRescue: machineRef
    .optional()
    .describe("if the quorum would be lost: the machine that could take the group after a rescue"),
  reasons: z.array(reason).describe("why no machine would accept the group"),
  data: z.array(dataLoss).describe("the data that the failover would lose"),
  mounts: z
    .array(z.strictObject({ unit: unitName, problem: z.string() }))
    .describe("required mounts that the target machine reports it could not mount"),
  obstacles: z
    .array(z.string())
    .optional()
    .describe("why the start would fail on the target machine, such as a missing program"),
  overload: z.string().optional().describe("why the target machine would have too little memory"),
  unchecked: z
    .array(z.string())
    .optional()
    .describe("start requirements that could not be checked on the target machine"),
  replicas: z
    .strictObject({ left: z.int(), desired: z.int() })
    .optional()
    .describe("for a replica without a failover target: the number of healthy replicas on other machines"),
  takeoverMs: z
    .number()
    .optional()
    .describe("the group's failover delay, if FailoverDelay= makes it longer than the machine's"),
  startMs: z
    .number()
    .nullable()
    .describe(
      "how long the group's units last took to start, allowing for their start order; null if unknown",
    ),
});

const problemView = z.strictObject({
  kind: z.enum(Object.keys(problemKinds) as ProblemKind[]),
  severity: z.enum(severities),
  unit: unitName.optional(),
  machine: machineRef.optional(),
  member: z.string().optional(),
  site: z.string().optional(),
  summary: z.string().describe("the problem, phrased to follow the unit name if there is a unit"),
  detail: z.string().optional(),
  since: instant.optional(),
});

export const readyAnswer = z.strictObject({
  revision,
  problems: z
    .array(problemView)
    .describe("all current problems, as shown by flotillactl cluster status, and warnings about kernels"),
  machines: z.array(
    z.strictObject({
      machine: machineRef,
      isUp: z.boolean().describe("false if the machine is already lost or about to be declared lost"),
      takeoverMs: z
        .number()
        .describe(
          "the failover delay: the time from the machine's failure until its lease is certain to have expired",
        ),
      hasFence: z
        .boolean()
        .describe("true if the machine has a fencing device, which can shorten the failover delay"),
      votes: z
        .strictObject({ left: z.int(), needed: z.int() })
        .nullable()
        .describe(
          "the votes that would remain without this machine's member, and the votes needed for quorum; null if the machine has no member",
        ),
      groups: z.array(groupLoss),
      visitors: z
        .array(z.string())
        .optional()
        .describe("the effect on visitors, for each proxy on the machine"),
      stops: z
        .array(unitName)
        .describe("exclusive units on other machines that would stop because quorum would be lost"),
    }),
  ),
  silent: z
    .array(machineRef)
    .describe("failover targets that did not respond to the check of start requirements"),
  waiting: z
    .array(z.strictObject({ units: z.array(unitName), projects, reasons: z.array(reason) }))
    .describe("launched groups that are not placed on any machine"),
  failing: z
    .array(
      z.strictObject({
        units: z.array(unitName),
        projects,
        unit: unitName,
        machine: machineRef,
        problem: z.string(),
      }),
    )
    .describe(
      "launched groups with a unit that is failing, unhealthy or no longer retried, regardless of any failover",
    ),
  lateBackups: z.array(
    z.strictObject({
      unit: unitName,
      by: unitName,
      at: instant.nullable().describe("when the last successful backup started; null if there is no backup"),
    }),
  ),
  badBackups: z
    .array(z.strictObject({ unit: unitName, problem: z.string() }))
    .describe("backups that failed their last verification"),
});

export type ReadyAnswer = Of<typeof readyAnswer>;
export type MachineLossView = ReadyAnswer["machines"][number];
export type GroupLossView = MachineLossView["groups"][number];
