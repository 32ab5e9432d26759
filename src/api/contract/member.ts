// The schemas of the API's requests and answers about members, the lease settings and events. The server validates
// requests with them, and the client and the API's reference are derived from them. ../routes/member.ts has the
// endpoints.

import { z } from "zod";
import { flag, instant, type Of } from "./common.ts";

export const memberRequest = z.strictObject({ id: z.string().min(1), address: z.string().min(1) });

export const removalQuery = z.object({
  revoke: flag.optional().describe("1: also revoke the member's certificate and SSH key"),
});

const failoverDelayMs = z
  .int()
  .optional()
  .describe("the default of FailoverDelay=, a whole number of seconds; 9999999999000 means infinity");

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
    .describe("the range of storage formats that the member supports, and the format that the cluster uses"),
  certificateEnds: instant
    .nullable()
    .describe("when the member's certificate expires; null if it has no certificate"),
});

const memberDisk = z.strictObject({
  path: z.string().describe("the data directory"),
  freeBytes: z.number(),
  sizeBytes: z.number().optional().describe("the used and the free space together"),
  syncMs: z.number().describe("the median duration of recent syncs of a small test file"),
  error: z.string().optional().describe("why the test file cannot be written"),
});

const loginFailures = z
  .record(z.string(), z.string())
  .optional()
  .describe("why new SSH logins of the member fail, by machine ID");

const returnedMembers = z
  .array(z.string())
  .optional()
  .describe("the members that a rescue has removed, and that have contacted this member in the last 30 s");

/** Members poll each other for these facts, which must stay available when the log cannot be written. */
export const memberReport = z.object({
  member: z.string(),
  disk: memberDisk.loose().optional(),
  webhookError: z.string().optional(),
  loginFailures,
  returnedMembers,
  notifiedUpTo: z
    .string()
    .optional()
    .describe("the ID of the last event that no longer needs to be delivered to the webhook"),
});

export type MemberReport = Of<typeof memberReport>;
export type MemberDisk = Of<typeof memberDisk>;

export const memberView = z.strictObject({
  id: z.string(),
  address: z.string(),
  role: z.string(),
  isVoter: z.boolean(),
  status: z.enum(["up", "behind", "down"]),
  lag: z.int().describe("the number of log entries by which the member lags behind the leader"),
  hasStaleLog: z.literal(true).optional().describe("the member has stopped, and must rejoin by bootstrap"),
  version: z
    .string()
    .nullable()
    .describe("null if the member has not contacted the leader since the leader started"),
  format: z.int().nullable().describe("the newest storage format that the member supports"),
  certificateEnds: instant
    .nullable()
    .describe(
      "when the member's certificate expires; null if it has no certificate or has not contacted the leader",
    ),
  disk: memberDisk.optional().describe("absent if the member does not respond"),
  webhookError: z.string().optional().describe("why the member's last webhook delivery failed"),
  loginFailures,
  returnedMembers,
});

export const peersAnswer = z.strictObject({
  members: z.array(memberView.pick({ id: true, address: true }).extend({ isReachable: z.boolean() })),
});

export const membersAnswer = z.strictObject({
  members: z.array(memberView),
  revokedKeys: z
    .array(z.string())
    .describe("the public SSH keys of removed members, which no machine may accept"),
});

export const clusterEvent = z.strictObject({
  index: z.int().describe("the index of the Raft entry that produced the event"),
  at: z.number().describe("milliseconds since the epoch on the leader's clock; informational only"),
  id: z
    .string()
    .optional()
    .describe("the ID from which a stream can resume; absent for events from before a restore"),
  kind: z.string(),
  machine: z.string().optional(),
  unit: z.string().optional(),
  message: z.string(),
  failure: z
    .strictObject({ unit: z.string(), why: z.string() })
    .optional()
    .describe("for `moving`: the failure on the target from which the units return"),
  since: z
    .number()
    .optional()
    .describe(
      "for `suspect`, `recovered`, and `restarted` after a fence: when the outage began, on the clock of `at`",
    ),
  isLowerBound: z
    .literal(true)
    .optional()
    .describe("for `recovered`: the outage may have begun before `since`"),
  reason: z.string().optional().describe("for `suspect`: why the machine is suspect"),
  proof: z.string().optional().describe("for `released`: the kind of proof, as in a unit's history"),
  proven: z.string().optional().describe("for `released`: a description of the proof"),
  isStop: z.literal(true).optional().describe("for `desired`: the unit is no longer launched"),
  isFailover: z
    .literal(true)
    .optional()
    .describe("for `moving`: the move continues a failover; known for the unit's last ten placements"),
  machineName: z.string().optional().describe("the current name of the machine, if it has a name"),
  text: z
    .string()
    .optional()
    .describe("the message with machine names added before machine IDs; absent if identical to `message`"),
});

export const eventsAnswer = z.strictObject({
  events: z.array(clusterEvent).describe("the last 1000 events, oldest first"),
});

export const eventsQuery = z.object({
  after: z
    .string()
    .optional()
    .describe(
      "an event ID to resume after, like Last-Event-ID; 0.0 returns all stored events; default: only new events",
    ),
});

export const emptyAnswer = z.strictObject({});
export const openApiAnswer = z.looseObject({ openapi: z.literal("3.1.0") });

/** Contains all lease settings, including those that cannot be changed. */
export const leaseAnswer = z.looseObject({ ttlMs: z.number(), graceMs: z.number(), failoverDelayMs });

export type LeaseRequest = z.infer<typeof leaseRequest>;
export type MemberView = Of<typeof memberView>;
export type EventView = Of<typeof clusterEvent>;

export type LeaseAnswer = {
  readonly ttlMs: number;
  readonly graceMs: number;
  readonly failoverDelayMs?: number | undefined;
};
