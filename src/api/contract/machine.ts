// The schemas of the API's requests and answers about machines. The server validates requests with them, and the client
// and the API's reference are derived from them. ../routes/machine.ts has the endpoints, and ../views/machine.ts fills
// in `machineView`.

import { z } from "zod";
import { fenceDeviceSchema } from "../../core/lease/fence-device.ts";
import {
  acceptDataLoss,
  leftBehind,
  machineRef,
  memoryShortage,
  type Of,
  parallel,
  revision,
  stale,
} from "./common.ts";
import { revisionAnswer } from "./unit.ts";

export const fenceRequest = z.strictObject({
  device: fenceDeviceSchema.nullable(),
  /** Accept the device even if it does not report that the machine is on. */
  isUnchecked: z.boolean().default(false),
});

export const fenceTestRequest = z.strictObject({
  /** Whether the test really powers the machine off and on again. */
  off: z.boolean(),
});

export const confirmDeadRequest = z.strictObject({
  /** The boot that the operator saw in the list of machines; null: none, or the machine was removed. */
  bootId: z.string().nullable(),
  /** Who says that the machine is off, for the history. */
  operator: z.string().min(1).max(256),
});

export type FenceRequest = z.input<typeof fenceRequest>;

/** A fencing device, with the names of its secrets instead of their values. */
const fenceView = fenceDeviceSchema.extend({ secrets: z.array(z.string()) });
export const fenceAnswer = z.strictObject({ revision, isChange: z.boolean() });

export const fenceTestAnswer = z.strictObject({
  member: z.string().describe("the member that ran the fence agent"),
  steps: z.array(z.string()).describe("each step and its result, in order"),
  problem: z.string().nullable().describe("why the test failed; null if it passed"),
});

export type FenceView = Of<typeof fenceView>;

const port = z.int().min(1).max(65535);
export const probeRequest = z.strictObject({ address: z.string().min(1), port, user: z.string().min(1) });

/** People can type a machine's name instead of its id or address. Lists show it beside them. */
const machineName = z
  .string()
  .regex(/^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,62}$/, "must contain only letters, digits, '_', '.' and '-'");

export const enrolRequest = probeRequest.extend({
  name: machineName.optional().describe("the machine's name; if omitted, an enrolled machine keeps its name"),
  hostKey: z
    .string()
    .min(1)
    .describe("the host key in known_hosts format, without the host: `ssh-ed25519 AAAA...`"),
  metadata: z.record(z.string(), z.string()),
  clockPpm: z.int().min(0).optional().describe("the machine's maximum clock drift, in parts per million"),
  isWitness: z
    .boolean()
    .optional()
    .describe("true: the machine runs no units; if omitted, an enrolled machine keeps its setting"),
  hasMoved: z
    .literal(true)
    .optional()
    .describe(
      "the caller vouches that the machine no longer runs at its enrolled address; if it does, units may run twice",
    ),
});

export const networkRequest = z.strictObject({
  // Other operators pass it to their ssh, and so perhaps to the shell of a ProxyCommand.
  publicAddress: z
    .string()
    .regex(/^[\w:][\w.:%-]{0,252}$/, "must be an IP address or a host name")
    .optional()
    .describe("where operators reach the machine, if not at `address`"),
  mesh: z.cidrv4().optional().describe("the subnet of the mesh that the machine has joined"),
});

export const adoptRequest = z.strictObject({
  from: z
    .string()
    .regex(/^[A-Za-z0-9-]{1,64}$/)
    .optional()
    .describe(
      "the cluster that currently controls the machine; default: the cluster that the state was restored from",
    ),
});

export const drainRequest = z.strictObject({
  isDrained: z
    .boolean()
    .describe("true: move all units away and place no new units on the machine; false: accept units again"),
  acceptDataLoss,
  parallel,
});

export const drainAnswer = revisionAnswer.extend({ leftBehind });

/** Query of `GET /v1/reach`, which members ask each other. */
export const reachQuery = z.object({
  machines: z.string().transform((text) => text.split(",")),
  limit: z.coerce.number().min(1).max(5_000),
  fresh: z.enum(["0", "1"]).optional().describe("1: never repeat an earlier answer"),
});

/** For each machine that the member reaches: its boot ID, or only that the address responds. */
export const reachAnswer = z.record(z.string(), z.unknown());

export const machinesQuery = z.object({
  stale: z
    .literal(["0", "1"])
    .optional()
    .describe("1: answer from this member's local state, without quorum"),
});

const machineStatus = z
  .enum(["waiting", "ready", "connecting", "draining", "suspect", "lost", "removing", "unknown"])
  .describe(
    "`waiting`: restored from a snapshot, and not yet adopted or confirmed dead; `unknown`: the answer is stale, and only the leader knows the status",
  );

const machineRole = z.enum(["leader", "member", "learner"]);

const poolView = z.union([
  z.strictObject({
    state: z.enum(["mounted", "read-only"]),
    sizeBytes: z.number(),
    freeBytes: z.number(),
    metadataUsedBytes: z.number(),
    metadataFreeBytes: z.number().describe("the space that the metadata of btrfs can still take"),
    datasets: z
      .array(
        z.strictObject({
          name: z.string(),
          bytes: z.number().describe("all of its space in this pool; shared blocks count once"),
          snapshotBytes: z.number().describe("the part that only snapshots hold"),
          setAsideBytes: z.number().describe("the part that only set-aside directories hold"),
          overwrittenBytes: z.number().describe("the overwritten parts of files that btrfs cannot free yet"),
        }),
      )
      .optional()
      .describe("largest first; measured only while the pool is short of space or a replication fails"),
  }),
  z.strictObject({ state: z.literal("unmounted") }),
  z.strictObject({ state: z.literal("unknown"), error: z.string() }),
]);

export const machineView = machineRef.extend({
  ...networkRequest.shape,
  port: z.int(),
  user: z.string(),
  metadata: z.record(z.string(), z.string()),
  status: machineStatus,
  statusReason: z.string().nullable(),
  bootId: z.string().nullable(),
  fingerprint: z.string().describe("the fingerprint of the pinned host key: `SHA256:...`"),
  hostKey: z.string().describe("the pinned host key in known_hosts format"),
  member: z.string().nullable().describe("the member that runs on the machine"),
  role: machineRole
    .nullable()
    .describe(
      "the role of the machine's member; a `learner` has no vote; null if the machine has no member or the answer is stale",
    ),
  units: z.int().describe("the number of units placed on the machine, excluding global units"),
  isExclusiveCapable: z.boolean(),
  isWitness: z.boolean().optional().describe("true if the machine only hosts a member, and runs no units"),
  clockRatePpm: z.number().describe("the machine's maximum clock drift, in parts per million"),
  fence: fenceView.nullable(),
  takeoverInMs: z
    .number()
    .nullable()
    .describe(
      "the time until the machine's lease is certain to have expired; null while the lease is being renewed",
    ),
  drain: z
    .strictObject({
      left: z.int().describe("the number of units still placed on the machine"),
      moving: z.string().nullable().describe("a unit whose group is being moved away"),
      step: z.string().optional().describe("the present step in the preparation of that move"),
      stuck: z
        .array(z.strictObject({ unit: z.string(), reason: z.string() }))
        .describe("units that cannot move yet, and why"),
    })
    .nullable()
    .describe("the progress of the drain; null if the machine is not drained"),
  isRebooting: z
    .boolean()
    .optional()
    .describe("true if the machine holds the reboot slot; it accepts no units until it has rebooted"),
  maintenance: z
    .strictObject({
      until: z.iso.datetime(),
      isConfirmed: z
        .boolean()
        .describe("if false, the machine's exclusive units still stop when its lease expires"),
    })
    .optional()
    .describe("present while the cluster is in maintenance mode"),
  lateRenewal: z
    .strictObject({ afterMs: z.number(), ttlMs: z.number(), suggestedTtlMs: z.number() })
    .optional()
    .describe("the slowest lease renewal of the last 10 minutes, if it came close to the end of the lease"),
  needlessFence: z
    .strictObject({ ttlMs: z.number(), suggestedTtlMs: z.number(), toleratedMs: z.number() })
    .optional()
    .describe("present if the lease expired in the last 24 hours, although the machine had not failed"),
  memoryShortage: memoryShortage
    .optional()
    .describe("present until the machine has had enough memory for 10 minutes"),
  isReplaced: z
    .boolean()
    .optional()
    .describe("true if a host with another key or machine ID has its address"),
  isRebootOverdue: z
    .boolean()
    .optional()
    .describe("true if the machine's update agent has held the reboot slot for 30 minutes"),
  frozenDirectories: z
    .array(z.string())
    .optional()
    .describe("the directories whose file system has been frozen for 20 s or more"),
  meshFilter: z
    .strictObject({
      state: z
        .enum(["absent", "lost", "blocking"])
        .describe(
          "`absent`: it is neither installed nor declined; `lost`: it is installed, but not in force",
        ),
      peers: z.array(z.string()).describe("the mesh addresses of the peers that it seems to block"),
    })
    .optional()
    .describe("present if the mesh's filter on the machine is missing, or blocks a peer"),
  pool: poolView.optional().describe("the machine's pool, if it has one and the leader has inspected it"),
  capacity: z
    .strictObject({ memoryBytes: z.number(), cpus: z.number() })
    .nullable()
    .describe("the resources that units can reserve; null if not known yet"),
  reserved: z
    .strictObject({ memoryBytes: z.number(), cpuMilli: z.number() })
    .describe("the resources reserved by the machine's units, in bytes and thousandths of a core"),
});

export const machinesAnswer = z.strictObject({
  revision,
  stale: stale.optional(),
  machines: z.array(machineView),
  leftBehind: z
    .array(
      machineRef.extend({
        units: z.array(z.string()),
        ssh: machineView
          .pick({ port: true, user: true, hostKey: true, publicAddress: true })
          .describe("how to reach the machine"),
      }),
    )
    .optional()
    .describe(
      "machines that were removed while unreachable, with the units that may still be running on them; after a restore, these may be unknown",
    ),
});

export const probeAnswer = z.strictObject({
  hostKey: z.string(),
  fingerprint: z.string(),
  machineId: z.string().nullable(),
});

export const enrolAnswer = revisionAnswer.extend({ id: z.string() });

const restoredMachine = machineRef.extend({
  /** The restore status of the machine. */
  standing: z.enum(["waiting", "adopted", "dead"]),
  obeys: z
    .string()
    .nullable()
    .describe("the cluster that currently controls the machine; null if none or unknown"),
  found: z.array(z.string()).describe("the units running on the machine now, or at the time of its adoption"),
  problem: z.string().nullable().describe("why the machine could not be checked"),
});

export const restoreAnswer = z.strictObject({
  from: z
    .string()
    .nullable()
    .describe("the cluster that the state was restored from; null if this cluster was not restored"),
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
