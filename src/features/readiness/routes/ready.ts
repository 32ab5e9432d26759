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
import { findProblems, type ProblemKind, problemKinds, severities } from "../../../api/contract/health.ts";
import { reason } from "../../../api/contract/unit.ts";
import { afterOthers, inTurns, type Leading, machineRefOf, revisionOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { viewCluster } from "../../../api/views/cluster.ts";
import { draftOf, type InPieces } from "../../../core/schedule/draft.ts";
import { FlotillaError } from "../../../util/error.ts";
import { type Looks, lookAhead } from "../controller/look.ts";
import { type Loss, simulateLoss } from "../decisions/loss.ts";
import {
  badBackups,
  failingGroups,
  isLeadersMachine,
  lateBackups,
  type Present,
  presentOf,
  viewLoss,
  waitingGroups,
} from "./view.ts";

const readyQuery = z.object({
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
    isLate: z.boolean().describe("the backup is older than BackupMaxAge= allows"),
  }),
  localDirectory.extend({
    kind: z.literal("state"),
    isDisposable: z.literal(true).optional().describe("MaxDataLoss=infinity allows the loss"),
    remedy: z.string().optional().describe("what to do, if the unit file is not the cause"),
  }),
]);

const groupLoss = z.strictObject({
  units: z.array(unitName).describe("the units of one group that are currently on the machine"),
  survives: z
    .boolean()
    .describe(
      "true if the group is running and would fail over, with its data where that is configured, or if other replicas remain",
    ),
  to: machineRef.nullable().describe("the failover target; null if there is no target"),
  reasons: z.array(reason).describe("why no machine would accept the group"),
  data: z.array(dataLoss).describe("the data that the failover would lose"),
  mounts: z
    .array(z.strictObject({ unit: unitName, problem: z.string() }))
    .describe("required mounts that the target machine reports it could not mount"),
  obstacles: z
    .array(z.string())
    .optional()
    .describe("why the start would fail on the target machine, such as a missing program"),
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
  summary: z.string().describe("the problem, phrased to follow the unit name if there is a unit"),
  detail: z.string().optional(),
  since: instant.optional(),
});

export const readyAnswer = z.strictObject({
  revision,
  problems: z.array(problemView).describe("all current problems, as shown by flotillactl cluster status"),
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
      stops: z
        .array(unitName)
        .describe("exclusive units on other machines that would stop because quorum would be lost"),
    }),
  ),
  silent: z
    .array(machineRef)
    .describe("failover targets that did not respond to the check of start requirements"),
  waiting: z
    .array(z.strictObject({ units: z.array(unitName), reasons: z.array(reason) }))
    .describe("launched groups that are not placed on any machine"),
  failing: z
    .array(
      z.strictObject({ units: z.array(unitName), unit: unitName, machine: machineRef, problem: z.string() }),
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

export const readyRoutes = [
  route("GET /v1/ready", "read", {
    summary: "Simulate the failure of each machine, without changing anything",
    query: readyQuery,
    answer: readyAnswer,
    handle: async ({ leading, query: { machine, look }, signal }) => {
      const { view, controllers } = leading.leader;
      if (machine !== undefined && !view.state.machines.has(machine))
        throw new FlotillaError("machine-not-found", `no such machine: ${machine}`);
      const { present, losses, ...now } = await afterOthers(() =>
        inTurns(rehearse(leading, machine), signal),
      );
      const looks = look ? await lookAhead(view, controllers, losses) : undefined;
      const machines = await inTurns(viewLosses(leading, losses, looks, present), signal);
      return { ...now, machines, silent: (looks?.silent ?? []).map((id) => machineRefOf(leading, id)) };
    },
  }),
];

/** Tries the loss of each machine, or of `only`, with the cluster as it is at the beginning. */
function* rehearse(leading: Leading, only: string | undefined) {
  const cluster = yield* viewCluster(leading);
  const problems = findProblems(cluster);
  const failing = failingGroups(leading, problems);
  const situation = leading.leader.situation();
  const now = {
    ...revisionOf(leading),
    present: presentOf(cluster, failing, situation.wallMs),
    problems,
    waiting: waitingGroups(leading),
    failing,
    lateBackups: lateBackups(situation.view.state),
    badBackups: badBackups(situation.view.state),
  };
  const draft = yield* draftOf(situation.view);
  const losses = new Map<string, Loss>();
  for (const machine of [...draft.view.state.machines.values()].sort((a, b) => (a.id < b.id ? -1 : 1))) {
    if (only !== undefined && machine.id !== only) continue;
    const hasLeader = isLeadersMachine(leading, machine);
    losses.set(machine.id, yield* simulateLoss(situation, draft, machine.id, hasLeader));
  }
  return { ...now, losses };
}

function* viewLosses(
  leading: Leading,
  losses: ReadonlyMap<string, Loss>,
  looks: Looks | undefined,
  present: Present,
): InPieces<MachineLossView[]> {
  const views: MachineLossView[] = [];
  for (const [id, loss] of losses) {
    const machine = leading.leader.view.state.machines.get(id);
    if (machine) views.push(viewLoss(leading, machine, loss, looks, present));
    yield;
  }
  return views;
}
