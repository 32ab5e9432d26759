import { z } from "zod";
import { flag, instant, type Of } from "./words.ts";

// The part of the contract about members, the lease and the history.

export const memberRequest = z.strictObject({ id: z.string().min(1), address: z.string().min(1) });
export const removalQuery = z.object({
  revoke: flag.optional().describe("1: its certificate and its SSH key are revoked, too"),
});
const failoverDelayMs = z
  .int()
  .optional()
  .describe("the default of FailoverDelay=, a whole number of seconds");
export const leaseRequest = z.strictObject({
  ttlMs: z.int().optional(),
  graceMs: z.int().optional(),
  failoverDelayMs,
});

export const versionAnswer = z.strictObject({
  version: z.string(),
  cluster: z.string(),
  member: z.string(),
  role: z.string(),
  leader: z.string().optional(),
  term: z.int(),
  formats: z
    .strictObject({ min: z.int(), max: z.int(), inForce: z.int() })
    .describe("formats of the log and of snapshots: those that the member understands, and the one in force"),
  certificateEnds: instant.nullable().describe("the member's; null: it has none"),
});
const memberDisk = z.strictObject({
  path: z.string().describe("the data directory"),
  freeBytes: z.number(),
  syncMs: z.number().describe("the median duration of the latest syncs of a small file"),
  error: z.string().optional().describe("why that file cannot be written"),
});
/** Members poll each other for these facts, which must stay available when the log cannot be written. */
export const memberReport = z.object({
  member: z.string(),
  disk: memberDisk.loose().optional(),
  webhookError: z.string().optional(),
  notifiedUpTo: z
    .string()
    .optional()
    .describe("the id of the last event that needs no more delivery to the webhook"),
});
export type MemberReport = Of<typeof memberReport>;
export type MemberDisk = Of<typeof memberDisk>;
export const memberView = z.strictObject({
  id: z.string(),
  address: z.string(),
  role: z.string(),
  isVoter: z.boolean(),
  status: z.enum(["up", "behind", "down"]),
  lag: z.int().describe("how many log entries it lacks, as far as the leader knows"),
  version: z.string().nullable().describe("null: the leader has not heard from it since the leader started"),
  format: z.int().nullable().describe("the newest format of the log that it understands"),
  certificateEnds: instant
    .nullable()
    .describe("null: it has no certificate, or the leader has not heard from it"),
  disk: memberDisk.optional().describe("absent: the member does not answer, or has an older version"),
  webhookError: z.string().optional().describe("why its last call of the webhook failed"),
});
export const membersAnswer = z.strictObject({
  members: z.array(memberView),
  revokedKeys: z
    .array(z.string())
    .optional()
    .describe(
      "public SSH keys of removed members, which no machine may accept; absent: an older version leads",
    ),
});
export const clusterEvent = z.strictObject({
  index: z.int().describe("of the Raft entry that brought it"),
  at: z.number().describe("milliseconds since the epoch on the leader's clock, for people"),
  id: z
    .string()
    .optional()
    .describe("the stream can continue after it; absent for events from before a restore"),
  kind: z.string(),
  machine: z.string().optional(),
  unit: z.string().optional(),
  message: z.string(),
  machineName: z.string().optional().describe("the current name of that machine, if it has one"),
  text: z
    .string()
    .optional()
    .describe("the message with the names of machines before their ids; absent: it is the same as `message`"),
});
export const eventsAnswer = z.strictObject({
  events: z.array(clusterEvent).describe("the last thousand, oldest first"),
});
export const eventsQuery = z.object({
  after: z
    .string()
    .optional()
    .describe("the id of an event, like Last-Event-ID; left out: only new events; 0.0: all known events"),
});
export const emptyAnswer = z.strictObject({});
export const openApiAnswer = z.looseObject({ openapi: z.literal("3.1.0") });
/** The answer has the whole lease. People can change its TTL and grace. */
export const leaseAnswer = z.looseObject({ ttlMs: z.number(), graceMs: z.number(), failoverDelayMs });

export type LeaseRequest = z.infer<typeof leaseRequest>;
export type MemberView = Of<typeof memberView>;
export type EventView = Of<typeof clusterEvent>;
export type LeaseAnswer = {
  readonly ttlMs: number;
  readonly graceMs: number;
  readonly failoverDelayMs?: number | undefined;
};
