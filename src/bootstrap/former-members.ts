// A machine may have been a member before. If cluster.toml now lists it only to run units, bootstrap stops its
// flotillad. If it is still listed as a member although the cluster has removed it, bootstrap refuses it.

import { type AnswerOf, hasLeader } from "../api/client/client.ts";
import type { MemberView } from "../api/contract/member.ts";
import { hostOf } from "../core/raft/address.ts";
import { nameOf } from "../core/raft/identity.ts";
import { FlotillaError } from "../util/error.ts";
import { type ClusterCredentials, clientOf } from "./authority.ts";
import { removedMemberProblem } from "./membership.ts";
import { controlService, forgetMemberKeys } from "./operations.ts";
import { sshKeysOf } from "./plan.ts";
import type { Run } from "./run.ts";
import { type ClusterPass, listMembers, planForMachines, type Step, task } from "./step.ts";
import type { Survey, TargetMachine } from "./survey.ts";

/** Machines that only run units now, but still have a flotillad that is no member of the cluster. */
export const formerMembers = <One extends Pick<TargetMachine, "machine" | "survey">>(
  targets: readonly One[],
  cluster: string,
  members: readonly Pick<MemberView, "id">[],
): One[] =>
  targets.filter(({ machine, survey: { identity, isActive, isEnabled } }) => {
    const isOurs = identity === undefined || identity.cluster === cluster;
    const isMember = members.some(({ id }) => id === identity?.id);
    return !machine.isMember && (isActive || isEnabled) && isOurs && !isMember;
  });

/** The listed member as which a worker's flotillad runs, because the worker is a copy of its disk. */
export function originalOf(
  { machine, survey }: TargetMachine,
  targets: readonly TargetMachine[],
): TargetMachine | undefined {
  const { identity, isActive, isEnabled } = survey;
  if (machine.isMember || !identity || !(isActive || isEnabled)) return undefined;

  return targets.find((other) => other.machine.isMember && other.survey.identity?.id === identity.id);
}

/**
 * Stops flotillad on former members. Otherwise it would start at each boot, and the members would refuse it. Also removes its keys,
 * because they may be revoked, so that a later member gets new ones.
 */
export const retirement: Step<ClusterPass> = {
  async *plan(pass, targets) {
    const former = formerMembers(targets, pass.state.cluster, await listMembers(pass));

    yield planForMachines(pass, former, async ({ connection }) => [
      task("stop and disable flotillad (no longer a member)", async () => {
        await controlService(connection, "stop");
        await controlService(connection, "disable");
        await forgetMemberKeys(connection);
      }),
    ]);
  },
};

type MembersAnswer = AnswerOf<"GET /v1/members">;

/**
 * Reports the listed members that the cluster has removed, and returns all other machines. Their SSH keys may be stolen: if machines
 * were told to accept them again, nobody would notice.
 */
export async function refuseRemoved(
  run: Run,
  targets: readonly TargetMachine[],
  credentials: ClusterCredentials,
): Promise<TargetMachine[]> {
  const members = targets.filter(({ machine }) => machine.isMember);
  const answers = await Promise.all(
    members.map(async (by) => ({ by, answer: await askMember(run, by, credentials) })),
  );

  expectOneCluster(answers.flatMap(({ answer }) => answer ?? []));

  return targets.flatMap((target) => {
    const { machine } = target;

    // A removed member may be compromised, so its own answer does not count.
    const others = answers.flatMap(({ by, answer }) =>
      machine.isMember && by !== target && answer ? [answer] : [],
    );
    const isRestored = others.some((answer) => hasFormerIdentity(target, answer));
    const survey = isRestored ? { ...target.survey, hasStaleLog: true } : target.survey;
    if (!others.some((answer) => wasRemoved(survey, answer))) return [{ ...target, survey }];

    run.report.fail(machine.name, removedMemberProblem(survey.identity?.id ?? machine.name));
    return [];
  });
}

/** A disk from when its member was alone has no peers in the mesh. It would have all other members count as removed. */
export function expectOneCluster(answers: readonly MembersAnswer[]): void {
  const alone = answers.find(({ members }) => members.length === 1)?.members[0]?.id;
  const isMissed = answers.some(({ members }) =>
    members.some(({ id, status }) => id === alone && status === "down"),
  );
  if (!alone || !isMissed) return;

  throw new FlotillaError(
    "log-stale",
    `${nameOf(alone)} has a disk from before the other members joined, and may run their units a second time`,
    {
      hint: "run `systemctl disable --now flotillad; mv /var/lib/flotilla /var/lib/flotilla.old; reboot` there, then run bootstrap again",
    },
  );
}

/** Whether the machine is a member under another ID than its disk has, because that was restored from before a rejoin. */
export const hasFormerIdentity = (
  { machine, survey: { identity, logBytes } }: TargetMachine,
  { members }: MembersAnswer,
): boolean =>
  logBytes > 0 &&
  members.some(
    (member) =>
      member.id !== identity?.id &&
      nameOf(member.id) === machine.name &&
      hostOf(member) === machine.address &&
      member.status === "down",
  );

/** A member without data may be a new one with the keys of a removed one. */
function wasRemoved(survey: Survey, { members, revokedKeys }: MembersAnswer): boolean {
  const { identity, logBytes } = survey;
  const isUnknown = identity !== undefined && logBytes > 0 && !members.some(({ id }) => id === identity.id);
  return (isUnknown && !survey.hasStaleLog) || sshKeysOf(survey).some((key) => revokedKeys.includes(key));
}

/** Undefined: it does not run, or there is no leader. */
async function askMember(
  run: Run,
  { machine, survey }: TargetMachine,
  credentials: ClusterCredentials,
): Promise<MembersAnswer | undefined> {
  if (!survey.isActive) return undefined;

  const client = clientOf(run, credentials, machine);
  try {
    return (await hasLeader(client)) ? await client.call("GET /v1/members") : undefined;
  } catch {
    run.signal.throwIfAborted();
    return undefined;
  }
}
