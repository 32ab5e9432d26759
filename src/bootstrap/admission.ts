// Before its first step, bootstrap decides which machines may take part, issues their certificates, and finds out how
// the cluster gets a quorum. Start at `admit`.

import { nameOf } from "../core/raft/identity.ts";
import { FlotillaError } from "../util/error.ts";
import { ensureCredentials } from "./authority.ts";
import { originalOf, refuseRemoved } from "./former-members.ts";
import { judgeLease } from "./lease.ts";
import { foreignClusterHint, isForeign, planQuorum, type Quorum } from "./plan.ts";
import { expectCurrentAuthority, renewExpired, warnOfOlderState } from "./renewal.ts";
import type { Run } from "./run.ts";
import type { Pass } from "./step.ts";
import { asSeen, isBlank, membersAmong, type TargetMachine } from "./survey.ts";
import { judgeClocks, judgeNames } from "./verdict.ts";

interface Admission extends Pick<Pass, "credentials" | "quorum"> {
  readonly admitted: readonly TargetMachine[];
}

/** Reports the machines that it refuses. Rejects if there is no quorum, so that nothing is changed. */
export async function admit(run: Run, targets: readonly TargetMachine[]): Promise<Admission> {
  const { file, report, restore, state } = run;
  const ours = targets.filter(
    (target) =>
      !refuseForeign(run, target) && !refuseRenamed(run, target) && !refuseCopy(run, target, targets),
  );

  const refused = membersAmong(targets).filter((target) => !ours.includes(target));
  const absent = file.machines
    .filter((machine) => machine.isMember && !targets.some((target) => target.machine === machine))
    .map(({ name }) => name);

  // A run that is refused anyway must not leave a new CA behind.
  if (refused.length > 0) expectQuorum(run, [...membersAmong(ours), ...refused], absent);
  await expectCurrentAuthority(run, ours);
  await warnOfOlderState(run, ours);

  const blank = new Set(ours.filter(({ survey }) => isBlank(survey)).map(({ machine }) => machine.name));
  const credentials = await ensureCredentials(state, file, { ...run, blank }, new Date());
  const admitted = await refuseRemoved(run, await renewExpired(run, ours, credentials), credentials);

  for (const problem of [judgeNames(file.machines), judgeClocks(membersAmong(admitted).map(asSeen))]) {
    if (problem) report.warn("cluster", problem);
  }

  const quorum = expectQuorum(run, [...membersAmong(admitted), ...refused], absent);

  // A restored cluster has the lease of its snapshot.
  const shortLease = quorum.kind === "found" && !restore && judgeLease(file.lease);
  if (shortLease) report.warn("cluster", shortLease);

  return { admitted, credentials, quorum };
}

function expectQuorum(
  { state, restore }: Run,
  members: readonly TargetMachine[],
  absent: readonly string[],
): Quorum {
  const quorum = planQuorum(state.cluster, state.founding(), members.map(asSeen), absent);
  if (quorum.kind === "refused") throw new FlotillaError("no-quorum", quorum.message, { hint: quorum.hint });

  if (restore && quorum.kind === "exists") {
    throw new FlotillaError("cluster-exists", "cannot restore a snapshot into an existing cluster", {
      hint: "use a different --state-dir to create a new cluster; if the snapshot is already restored, run bootstrap without --restore",
    });
  }

  return quorum;
}

/** Refuses members of another cluster. A machine that only runs units may have been a member before. */
function refuseForeign({ report, state }: Run, target: TargetMachine): boolean {
  if (!target.machine.isMember || !isForeign(asSeen(target), state.cluster)) return false;

  report.fail(target.machine.name, {
    message: `the machine is a member of another cluster (${target.survey.identity?.cluster})`,
    hint: foreignClusterHint,
  });
  return true;
}

/** Refuses a new name for a member, because its id, its certificate and its data contain the old one. */
function refuseRenamed({ report }: Run, { machine, survey: { identity } }: TargetMachine): boolean {
  const name = identity && nameOf(identity.id);
  if (!machine.isMember || name === undefined || name === machine.name) return false;

  report.fail(machine.name, {
    message: `the machine is member ${name}, and members cannot be renamed`,
    hint: `set its name to ${name} in cluster.toml; only workers can be renamed`,
  });
  return true;
}

/** Refuses a copy of a member before it joins the mesh, where two daemons would have one identity. */
function refuseCopy({ report }: Run, target: TargetMachine, targets: readonly TargetMachine[]): boolean {
  const original = originalOf(target, targets);
  if (!original) return false;

  report.fail(target.machine.name, {
    message: `the machine is a copy of ${original.machine.name}, and its flotillad runs as that member`,
    hint: "reinstall the copy, which has the member's keys; or run as root on it: systemctl disable --now flotillad",
  });
  return true;
}
