import { z } from "zod";
import { fenceView } from "./fence.ts";
import { revisionAnswer } from "./unit.ts";
import { acceptDataLoss, machineRef, type Of, revision, stale } from "./words.ts";

// The part of the contract about machines.

const port = z.int().min(1).max(65535);
export const probeRequest = z.strictObject({ address: z.string().min(1), port, user: z.string().min(1) });
/** People can type a machine's name instead of its id or address. Lists show it beside them. */
const machineName = z
  .string()
  .regex(/^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,62}$/, "must be letters, digits, '_', '.' and '-'");
export const enrolRequest = probeRequest.extend({
  name: machineName.optional().describe("what people call it; left out: a known machine keeps its name"),
  hostKey: z.string().min(1).describe("as in known_hosts, without the host: `ssh-ed25519 AAAA...`"),
  metadata: z.record(z.string(), z.string()),
  clockPpm: z
    .int()
    .min(0)
    .optional()
    .describe("how far its clock may drift from true time, as the operator says, in parts per million"),
});
export const adoptRequest = z.strictObject({
  from: z
    .string()
    .regex(/^[A-Za-z0-9-]{1,64}$/)
    .optional()
    .describe("the cluster that gives the machine up; left out: the one that the state was restored from"),
});
export const drainRequest = z.strictObject({
  isDrained: z
    .boolean()
    .describe("true: everything moves away, and nothing new is placed there; false: it takes units again"),
  acceptDataLoss,
});
/** Query of `GET /v1/reach`, which members ask each other. */
export const reachQuery = z.object({
  machines: z.string().transform((text) => text.split(",")),
  limit: z.coerce.number().min(1).max(5_000),
});
/** What a member gets back from each machine: its boot id, or only that something answers there. */
export const reachAnswer = z.record(z.string(), z.unknown());

export const machinesQuery = z.object({
  stale: z
    .literal(["0", "1"])
    .optional()
    .describe("1: answered from what this member knows, without a majority"),
});
export const machineStatus = z
  .enum(["waiting", "ready", "connecting", "draining", "suspect", "lost", "removing", "unknown"])
  .describe(
    "`waiting`: from a restored state, and neither adopted nor confirmed dead yet; `unknown`: only the leader knows it",
  );
export const machineRole = z.enum(["leader", "member", "learner"]);
export const machineView = machineRef.extend({
  port: z.int(),
  user: z.string(),
  metadata: z.record(z.string(), z.string()),
  status: machineStatus,
  statusReason: z.string().nullable(),
  bootId: z.string().nullable(),
  fingerprint: z.string().describe("of the pinned host key: `SHA256:...`"),
  hostKey: z
    .string()
    .optional()
    .describe("that key, as in known_hosts; members of older versions leave it out"),
  member: z.string().nullable().describe("the member that runs on it"),
  role: machineRole
    .nullable()
    .describe(
      "of that member; `learner`: without a vote; null: no member runs there, or only the leader knows it",
    ),
  units: z.int().describe("how many units are placed there; global ones are placed nowhere"),
  isExclusiveCapable: z.boolean(),
  clockRatePpm: z.number().describe("how far the rate of its clock may be off, in parts per million"),
  fence: fenceView.nullable(),
  takeoverInMs: z
    .number()
    .nullable()
    .describe("how long until its lease has certainly ended; null while it is renewed"),
  drain: z
    .strictObject({
      left: z.int().describe("number of units that are still placed there"),
      moving: z.string().nullable().describe("the unit whose group is being moved away"),
      stuck: z
        .array(z.strictObject({ unit: z.string(), reason: z.string() }))
        .describe("units that cannot move yet, and why"),
    })
    .nullable()
    .describe("progress of the drain; null: it takes units"),
  isRebooting: z.boolean().optional().describe("true: it has the turn to reboot, and takes no units before"),
  maintenance: z
    .strictObject({
      until: z.iso.datetime(),
      isConfirmed: z.boolean().describe("false: its exclusive units stop if its lease is not renewed"),
    })
    .optional()
    .describe("present during a maintenance of the cluster"),
  isRebootOverdue: z.boolean().optional().describe("true: its updater has held that turn for 30 minutes"),
  capacity: z
    .strictObject({ memoryBytes: z.number(), cpus: z.number() })
    .nullable()
    .describe("what units can reserve; null: not known yet"),
  reserved: z
    .strictObject({ memoryBytes: z.number(), cpuMilli: z.number() })
    .describe("what the units that are placed there reserve, in bytes and thousandths of a core"),
});
export const machinesAnswer = z.strictObject({
  revision,
  stale: stale.optional(),
  machines: z.array(machineView),
  leftBehind: z
    .array(machineRef.extend({ units: z.array(z.string()) }))
    .optional()
    .describe(
      "machines that were removed while they were unreachable, and units that may run there until they are back",
    ),
});
export const probeAnswer = z.strictObject({
  hostKey: z.string(),
  fingerprint: z.string(),
  machineId: z.string().nullable(),
});
export const enrolAnswer = revisionAnswer.extend({ id: z.string() });

export const restoredMachine = machineRef.extend({
  standing: z.enum(["waiting", "adopted", "dead"]),
  obeys: z.string().nullable().describe("the cluster whose leader it obeys now; null: none, or unknown"),
  found: z.array(z.string()).describe("units that run there now, or that did when it was adopted"),
  problem: z.string().nullable().describe("why it could not be examined"),
});
export const restoreAnswer = z.strictObject({
  from: z.string().nullable().describe("the cluster that the state is from; null: this one was not restored"),
  savedAt: z.number().describe("milliseconds since the epoch"),
  machines: z.array(restoredMachine),
});

export type ProbeRequest = z.infer<typeof probeRequest>;
export type EnrolRequest = z.infer<typeof enrolRequest>;
/** `waiting`: from a restored state, and neither adopted nor confirmed dead yet. */
export type MachineStatus = Of<typeof machineStatus>;
export type MachineRole = Of<typeof machineRole>;
export type MachineView = Of<typeof machineView>;
export type MachinesAnswer = Of<typeof machinesAnswer>;
export type ProbeAnswer = Of<typeof probeAnswer>;
/** What became of the machines of the state that this cluster was restored from. */
export type RestoreAnswer = Of<typeof restoreAnswer>;
export type RestoredMachine = Of<typeof restoredMachine>;
