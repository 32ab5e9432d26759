// After bootstrap has installed the files on the machines, the members must be brought to run with them, without ever
// losing the quorum. This file plans those steps (`planStarts`, `planMembers`) and performs them one at a time: it
// founds a new cluster, restarts changed members, and joins new ones. A member that does not come back gets its former
// files again. Start at `assembleMembers`.

import { type Client, hasLeader } from "../api/client/client.ts";
import type { MemberView } from "../api/contract/member.ts";
import { isOutOfContact, refuseIfAnswering } from "../core/absence/workstation.ts";
import { type Backup, encodeBackup } from "../core/cluster/snapshot-file.ts";
import type { MachineFile } from "../core/lease/machine-files.ts";
import { scaleTimeout } from "../core/machine/ssh/lifetime.ts";
import { formatAddress } from "../core/raft/address.ts";
import { nameOf } from "../core/raft/identity.ts";
import { sleep } from "../util/clock.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import { type ClusterCredentials, clientOf } from "./authority.ts";
import { operatorAddress } from "./cluster-file.ts";
import { handOver, type RunningCluster, untilQuorum, untilReady } from "./handover.ts";
import { describeLease } from "./lease.ts";
import {
  type Changeover,
  changeBack,
  changeOver,
  changeoverOf,
  controlService,
  foundFrom,
  runFlotillad,
  runShell,
  setDataAside,
  settleChangeover,
} from "./operations.ts";
import { isForRestart, type Preparation, type Quorum } from "./plan.ts";
import { forEachMachine, problemOfError, type Run, waitFor, withoutFailed } from "./run.ts";
import { type Observation, observe, untilSteady } from "./stability.ts";
import { type Survey, staleLogTest, type TargetMachine } from "./survey.ts";
import type { MachineProblem } from "./verdict.ts";

/** A listed member that is prepared. */
export interface PreparedMember {
  readonly name: string;
  /** `host:port` of its Raft. */
  readonly address: string;
  readonly survey: Pick<Survey, "identity" | "logBytes" | "isActive" | "hasStaleLog">;
  /** Its files or its release changed. */
  readonly isChanged: boolean;
}

/** A step to get a running cluster. `what` describes it for the progress and for a dry run. */
export interface StartStep {
  readonly kind: "found" | "start";
  readonly on: string;
  readonly what: string;
}

/** A step that needs the running cluster. These steps run one after another. */
export type MemberStep = { readonly on: string; readonly what: string } & (
  | { readonly kind: "move"; readonly id: string; readonly to: string }
  | { readonly kind: "restart" }
  | { readonly kind: "expelled"; readonly id: string }
  /** The member joins with an empty log. `instead` has its ids from before it lost its log, which cannot vote any more. */
  | { readonly kind: "join"; readonly instead: readonly string[] }
);

export const removedMemberProblem = (id: string): MachineProblem => ({
  message: `${id} was removed from the cluster`,
  hint: "remove it from cluster.toml or set member = false; to rejoin, run `systemctl stop flotillad; rm -r /var/lib/flotilla /etc/flotilla/member.* /etc/flotilla/ssh_key*` on the machine, then run bootstrap again",
});

/** Whether the member has data of the cluster. All others join. */
const hasData = ({ name, survey }: PreparedMember, quorum: Quorum): boolean =>
  (survey.logBytes > 0 && !survey.hasStaleLog) || (quorum.kind === "found" && quorum.on === name);

/**
 * Plans to found the cluster, and to start the members that have its data. An empty member is never started here, because it could form a
 * quorum of its own.
 */
export function planStarts(quorum: Quorum, members: readonly PreparedMember[]): StartStep[] {
  return members.flatMap((member): StartStep[] => {
    const { name: on, survey } = member;
    const start: StartStep = { kind: "start", on, what: "start flotillad" };
    if (quorum.kind === "found" && quorum.on === on) {
      return [{ kind: "found", on, what: "create the cluster with this machine as its first member" }, start];
    }

    return hasData(member, quorum) && !survey.isActive ? [start] : [];
  });
}

/**
 * Plans restarts and joins. Repairs come first, because a restart needs a quorum of the other members. Additional members come last, so
 * that the quorum is healthy before it grows.
 */
export function planMembers(
  quorum: Quorum,
  members: readonly PreparedMember[],
  known: readonly MemberView[],
): MemberStep[] {
  const leads = ({ survey }: PreparedMember) =>
    known.some(({ id, role }) => id === survey.identity?.id && role === "leader");

  const isDown = ({ survey }: PreparedMember) =>
    known.some(({ id, status }) => id === survey.identity?.id && status === "down");

  // The others cannot restart while a member is down. The leader comes last, to avoid needless changes of the leader.
  const present = members
    .filter((member) => hasData(member, quorum))
    .sort((a, b) => Number(leads(a)) - Number(leads(b)) || Number(isDown(b)) - Number(isDown(a)));

  const blank = members.filter((member) => !hasData(member, quorum));
  const plans = present.map((member) => planPresent(member, known));
  const isRepair = (steps: readonly MemberStep[]): boolean => steps.some(({ kind }) => kind !== "restart");

  const joins = blank.map(({ name, survey }) => planJoin(name, survey, known));

  return [
    ...plans.filter(isRepair).flat(),
    ...joins.filter(({ instead }) => instead.length > 0),
    ...plans.filter((steps) => !isRepair(steps)).flat(),
    ...joins.filter(({ instead }) => instead.length === 0),
  ];
}

function planJoin(
  on: string,
  { identity, hasStaleLog }: PreparedMember["survey"],
  known: readonly MemberView[],
): MemberStep & { readonly kind: "join" } {
  const instead = known
    .map(({ id }) => id)
    .filter((id) => nameOf(id) === on && (hasStaleLog || id !== identity?.id));
  const why = hasStaleLog ? "whose log no longer matches the cluster's" : "whose data was lost";
  const replacing = instead.length === 0 ? "" : `, replacing ${instead.join(", ")}, ${why}`;
  return { kind: "join", on, instead, what: `join as a new member${replacing}` };
}

function planPresent(member: PreparedMember, known: readonly MemberView[]): MemberStep[] {
  const { name: on, address: to, survey, isChanged } = member;
  const id = survey.identity?.id;

  const restart: MemberStep[] =
    isChanged && survey.isActive ? [{ kind: "restart", on, what: "restart flotillad" }] : [];

  // The cluster does not know the id of a member that was just founded.
  if (id === undefined || survey.logBytes === 0) return restart;

  const from = known.find((view) => view.id === id)?.address;
  if (from === undefined) return [{ kind: "expelled", on, id, what: removedMemberProblem(id).message }];
  if (from === to) return restart;

  return [{ kind: "move", on, id, to, what: `change the member address from ${from} to ${to}` }, ...restart];
}

const backLimitMs = 15_000;
const caughtUpLimitMs = 60_000;

/** What the restarts of all members share. A member is restarted only when the one before is back and the cluster is steady. */
export interface MemberRestarts extends RunningCluster {
  readonly credentials: ClusterCredentials;
  /** Absent before the first restart, which may be the remedy for an unsteady cluster. */
  beforeLast?: Observation;
}

/** Ids of the machines that the leader reaches. */
async function readyMachines(client: Client): Promise<ReadonlySet<string>> {
  const { machines } = await client.machines();
  return new Set(machines.filter(({ status }) => status === "ready").map(({ id }) => id));
}

/**
 * Restarts a member with its changes. It first hands over leadership, so that no machine waits for an election. Rejects if the restart
 * would lose the quorum, or if the member does not come back. In that case the member gets its former files again.
 */
async function restartMember(
  run: Run,
  target: TargetMachine,
  change: Changeover,
  restarts: MemberRestarts,
): Promise<void> {
  const { connection } = target;
  const id = target.survey.identity?.id;
  if (restarts.beforeLast) await untilSteady(run, restarts, restarts.beforeLast);

  const others = await untilQuorum(run, restarts, id);
  if (id !== undefined && (await handOver(run, restarts, id, others))) {
    await untilSteady(run, restarts, await observe(run, restarts));

    // A member that fails during that wait, and stays down, leaves the cluster steady.
    await untilQuorum(run, restarts, id);
  }

  restarts.beforeLast = await observe(run, restarts);
  await changeOver(connection, change);

  try {
    await controlService(connection, "restart");
    await untilBack(run, target, restarts);
  } catch (cause) {
    run.signal.throwIfAborted();
    if (!(await rejoinIfStale(run, restarts.client, target)))
      throw await rollBack(run, target, restarts, cause);
  }

  await settleChangeover(connection);
  await untilReady(run, restarts, `after the restart of ${target.machine.name}`);
}

/** Waits until the member serves its API, knows a leader and has the leader's log. */
async function untilBack(
  run: Run,
  { machine, survey }: TargetMachine,
  { client, credentials }: MemberRestarts,
): Promise<void> {
  const hint = `check \`journalctl -u flotillad\` on ${machine.name}`;
  const own = clientOf(run, credentials, machine);
  const leaderless = { ms: backLimitMs, message: "flotillad restarted but cannot find a leader", hint };
  await waitFor(run, leaderless, async () => (await own.call("GET /v1/version")).leader);

  const behind = {
    ms: caughtUpLimitMs,
    message: "flotillad restarted but did not catch up with the leader",
    hint,
  };

  await waitFor(run, behind, async () => {
    const { members } = await client.call("GET /v1/members");
    return members.find(
      ({ id, isVoter, status }) => id === survey.identity?.id && isVoter && status === "up",
    );
  });
}

async function rollBack(
  run: Run,
  target: TargetMachine,
  restarts: MemberRestarts,
  cause: unknown,
): Promise<FlotillaError> {
  const { name } = target.machine;
  const why = describeError(cause).trim().replace(/\.$/, "");
  const hint = `check \`journalctl -u flotillad\` on ${name}, fix the cause, then run bootstrap again`;

  try {
    const before = await changeBack(target.connection);
    if (before === undefined) return new FlotillaError("restart-failed", why, { hint });

    await controlService(target.connection, "restart");
    await untilBack(run, target, restarts);
    return new FlotillaError("restart-failed", `${why}. Rolled back to ${before}`, { hint });
  } catch (error) {
    const message = `${why}. The rollback to the previous release also failed: ${describeError(error)}`;
    return new FlotillaError("restart-failed", message, { hint });
  }
}

export interface Assembling {
  /** The listed members that are prepared. */
  readonly members: readonly TargetMachine[];
  readonly quorum: Quorum;
  readonly credentials: ClusterCredentials;
  /** The steps that were planned for the machines. */
  readonly steps: readonly Preparation[];
  readonly files: ReadonlyMap<string, readonly MachineFile[]>;
}

const leaderLimitMs = 15_000;
const joinLimitMs = 60_000;
const settlePollMs = 500;

/** Members that have just started, on busy machines, may elect more than once. */
const retryForMs = 30_000;

/** Whether the member runs with an old file, release or key. */
const isChanged = ({ machine, survey }: TargetMachine, { steps }: Assembling): boolean =>
  survey.isStale ||
  steps.some(({ on, kind }) => on === machine.name && kind !== "authorize" && kind !== "enable");

const raftAddress = ({ file }: Run, { machine }: TargetMachine): string =>
  formatAddress({ host: machine.address, port: file.memberPort });

const preparedMembers = (run: Run, assembling: Assembling): PreparedMember[] =>
  assembling.members.map((target) => ({
    name: target.machine.name,
    survey: target.survey,
    isChanged: isChanged(target, assembling),
    address: raftAddress(run, target),
  }));

/** Makes every prepared machine a running member. Returns the cluster's API. Rejects if there is no quorum. */
export async function assembleMembers(run: Run, assembling: Assembling): Promise<Client> {
  const { quorum } = assembling;
  const prepared = preparedMembers(run, assembling);
  for (const step of planStarts(quorum, prepared)) await attempt(run, step, assembling, startMember);
  run.progress("waiting for a leader");

  const voters = prepared.filter((member) => hasData(member, quorum)).map(({ name }) => name);
  const asked = assembling.members.filter(({ machine }) => voters.includes(machine.name));
  const client = await reachCluster(run, { ...assembling, members: asked });
  run.state.setFounding("done");

  // Only its leader can tell a member that has just started that its log is stale.
  const rejoined = new Set<string>();
  for (const target of withoutFailed(run, asked).filter(({ survey }) => !survey.isActive)) {
    if ((await settleMember(run, client, target)) === "rejoined") rejoined.add(target.machine.name);
  }

  const remaining = prepared.filter(({ name }) => !rejoined.has(name));
  const steps = planMembers(quorum, remaining, (await client.call("GET /v1/members")).members);

  // One step after another, because Raft changes one member at a time, and two restarts at once could lose the quorum.
  const restarts = { client, credentials: assembling.credentials, ready: await readyMachines(client) };
  if (steps.length > 0) await raiseTtl(run, restarts);

  let failedMember: string | undefined;
  for (const step of steps) {
    // After a failed restart no other member is restarted. The cause, such as a broken release, could stop them all.
    if (step.kind === "restart" && failedMember !== undefined) {
      run.report.fail(step.on, notRestarted(failedMember));
    } else {
      await attempt(run, step, assembling, (one, target) =>
        changeMember(run, one, target, assembling, restarts),
      );
    }

    if (step.kind === "restart" && run.report.hasFailed(step.on)) failedMember ??= step.on;
  }

  return client;
}

/** Reports what `assembleMembers` would do. Returns the cluster's API, unless the members that run have no quorum. */
export async function previewMembers(run: Run, assembling: Assembling): Promise<Client | undefined> {
  const { report, restore } = run;
  const { quorum, members } = assembling;
  const prepared = preparedMembers(run, assembling);
  for (const step of planStarts(quorum, prepared)) report.changed(step.on, step.what);
  if (restore) report.changed("cluster", describeRestore(restore));

  const answer = await askMembers(run, assembling);
  if (!answer) {
    const message =
      "the cluster has no quorum, so its members and machines could not be compared with cluster.toml";
    report.warn("cluster", { message });
    return undefined;
  }

  for (const step of planMembers(quorum, prepared, answer.known)) {
    if (step.kind === "expelled") report.fail(step.on, removedMemberProblem(step.id));
    if (step.kind === "join") {
      const joining = members.filter(({ machine }) => machine.name === step.on);
      await forEachMachine(run, joining, (target) =>
        expectReplacedAbsent(run, answer.client, step.instead, target),
      );
    }

    if (!report.hasFailed(step.on)) report.changed(step.on, step.what);
  }

  return answer.client;
}

/** Asks the running members in turn. A new cluster knows no members. */
async function askMembers(
  run: Run,
  { members, quorum, credentials }: Assembling,
): Promise<{ readonly client: Client; readonly known: readonly MemberView[] } | undefined> {
  for (const { machine, survey } of members) {
    const client = clientOf(run, credentials, machine);
    if (quorum.kind === "found") return { client, known: [] };
    if (!survey.isActive) continue;

    try {
      return { client, known: (await client.call("GET /v1/members")).members };
    } catch {
      run.signal.throwIfAborted();
    }
  }

  return undefined;
}

/** Reports the members that are down although none of their steps has failed. */
export async function expectMembersUp(run: Run, client: Client, { members }: Assembling): Promise<void> {
  for (const target of withoutFailed(run, members)) {
    if ((await settleMember(run, client, target)) !== "down") continue;

    run.report.fail(target.machine.name, {
      message: "the member is down: the leader does not hear it",
      hint: `check \`journalctl -u flotillad\` on the machine, and that the members reach each other on TCP port ${run.file.memberPort}`,
    });
  }
}

/** Waits a while for the member to be up or to have a stale log. Undefined: a failure was reported. */
async function settleMember(
  run: Run,
  client: Client,
  target: TargetMachine,
): Promise<MemberView["status"] | "rejoined" | undefined> {
  const giveUpAtMs = run.clock.now() + scaleTimeout(backLimitMs, run);
  const [outcome] = await forEachMachine(run, [target], async ({ machine }) => {
    while (!(await rejoinIfStale(run, client, target))) {
      const { members } = await client.call("GET /v1/members");
      const status = members.find(({ id }) => nameOf(id) === machine.name)?.status ?? "down";
      if (status === "up" || run.clock.now() >= giveUpAtMs) return status;

      run.progress(`waiting for member ${machine.name}`);
      run.signal.throwIfAborted();
      await sleep(run.clock, settlePollMs);
    }

    return "rejoined" as const;
  });

  return outcome;
}

const isLogStale = async ({ connection }: TargetMachine): Promise<boolean> =>
  (await runShell(connection, `! ${staleLogTest} || echo stale`)) !== "";

/** For a member that finds its log stale after the survey. Returns whether it has joined again. */
async function rejoinIfStale(run: Run, client: Client, target: TargetMachine): Promise<boolean> {
  if (!(await isLogStale(target))) return false;

  const survey = { ...target.survey, hasStaleLog: true };
  const step = planJoin(target.machine.name, survey, (await client.call("GET /v1/members")).members);
  await join(run, client, step.instead, { ...target, survey }, "start");
  run.report.changed(step.on, step.what);

  return true;
}

/** A longer TTL in cluster.toml takes effect first, because restarts and joins are what slow machines need it for. */
async function raiseTtl(run: Run, cluster: RunningCluster): Promise<void> {
  const { ttlMs } = run.file.lease;
  if (ttlMs === undefined || ttlMs <= (await cluster.client.call("GET /v1/lease")).ttlMs) return;

  await cluster.client.call("POST /v1/lease", { body: { ttlMs } });
  run.report.changed("cluster", describeLease({ ttlMs }));
  await untilReady(run, cluster, "after the change of the TTL");
}

const notRestarted = (failedMember: string): MachineProblem => ({
  message: `flotillad was not restarted, because the restart of ${failedMember} failed`,
  hint: "correct the errors above, then run bootstrap again",
});

/** Runs a step and reports it. A member whose step failed gets no further steps. */
async function attempt<Step extends StartStep | MemberStep>(
  run: Run,
  step: Step,
  { members }: Assembling,
  work: (step: Step, target: TargetMachine, run: Run) => Promise<void>,
): Promise<void> {
  run.signal.throwIfAborted();
  const target = members.find(({ machine }) => machine.name === step.on);
  if (!target || run.report.hasFailed(step.on)) return;

  run.progress(`${step.on}: ${step.what}`);
  try {
    await work(step, target, run);
    run.report.changed(step.on, step.what);
  } catch (error) {
    run.signal.throwIfAborted();

    // The loss of another member may have cost the quorum.
    const others = withoutFailed(run, members).filter((other) => other !== target);
    await forEachMachine(run, others, ({ connection }) => runShell(connection, "true"));

    const lost = others.map(({ machine }) => machine.name).filter(run.report.hasFailed);
    const hint = `${lost.join(", ")} stopped answering meanwhile; correct that first, then run bootstrap again`;
    run.report.fail(step.on, { ...problemOfError(error), ...(lost.length > 0 && { hint }) });
  }
}

/** Saves "begun" before it founds, and "done" before any member starts. So a repeated run can neither skip the founding nor repeat it. */
async function startMember(step: StartStep, target: TargetMachine, run: Run): Promise<void> {
  const { connection, survey } = target;
  const { state, restore, report } = run;
  if (step.kind === "start") {
    return controlService(connection, "start").catch(async (error) => {
      if (!(await isLogStale(target))) throw error;
    });
  }

  state.setFounding("begun");
  if (survey.isActive) await controlService(connection, "stop");

  if (restore) {
    await foundFrom(connection, survey.node, encodeBackup(restore));
    report.changed("cluster", describeRestore(restore));
  } else {
    await runFlotillad(connection, survey.node, "found");
  }

  state.setFounding("done");
}

const describeRestore = ({ state: { cluster } }: Backup): string => `restore the state of cluster ${cluster}`;

async function changeMember(
  run: Run,
  step: MemberStep,
  target: TargetMachine,
  assembling: Assembling,
  restarts: MemberRestarts,
): Promise<void> {
  const { client } = restarts;
  switch (step.kind) {
    case "move":
      await client.call("POST /v1/members", { body: { id: step.id, address: step.to } });
      return;
    case "restart":
      return restart(run, target, assembling, restarts);
    case "join":
      return join(run, client, step.instead, target, isChanged(target, assembling) ? "restart" : "start");
    case "expelled":
      throw new FlotillaError("member-removed", step.what, removedMemberProblem(step.id));
    default:
      throw new FlotillaError("internal", `unknown step ${JSON.stringify(step satisfies never)}`);
  }
}

/** Restarts a member with the changes that wait for its restart. */
async function restart(
  run: Run,
  target: TargetMachine,
  { steps, files }: Assembling,
  restarts: MemberRestarts,
): Promise<void> {
  const { name } = target.machine;
  const waiting = steps.filter((step) => step.on === name && isForRestart(step, target.survey));
  await restartMember(run, target, changeoverOf(waiting, files.get(name) ?? []), restarts);
  for (const step of waiting) run.report.changed(name, step.what);
}

/** The API of a member that has a quorum. If that member fails later, the client uses another one. */
async function reachCluster(run: Run, { members, credentials }: Assembling): Promise<Client> {
  const ports = `${run.file.memberPort} and ${run.file.memberPort + 1}`;
  const limit = {
    ms: leaderLimitMs,
    message: `cannot reach a member that has quorum (tried ${members.map(({ machine }) => machine.name).join(", ")})`,
    hint: `a majority of the members must be up, and TCP ports ${ports} must be reachable between members and from this host. No new cluster was created; if the majority is powered off, even temporarily, use --rescue`,
  };

  let turn = 0;
  return waitFor(run, limit, async () => {
    const target = members[turn++ % members.length];
    if (!target) return undefined;

    const client = clientOf(run, credentials, target.machine);
    if (!(await hasLeader(client))) return undefined;

    await client.call("GET /v1/members");
    const others = members.filter((other) => other !== target).map(({ machine }) => machine);
    return clientOf(run, credentials, target.machine, others, { retryForMs });
  });
}

/** A new machine under the name of a member replaces that member, whose own machine may only be cut off. */
async function expectReplacedAbsent(
  run: Run,
  client: Client,
  replaced: readonly string[],
  { facts, machine: listed }: TargetMachine,
): Promise<void> {
  if (replaced.length === 0) {
    return;
  }

  const { machines } = await client.machines();
  const missing = machines.filter(
    (machine) =>
      replaced.includes(machine.member ?? "") && machine.id !== facts.machineId && isOutOfContact(machine),
  );

  // A machine that was reinstalled with its host key answers for its predecessor, so powering it off would not help.
  const former = missing.find(
    ({ address, publicAddress }) => (publicAddress ?? address) === operatorAddress(listed),
  );
  const hint =
    former &&
    `it has a new machine ID; if it was reinstalled, run \`flotillactl machine remove ${former.id}\`, and then bootstrap again`;

  await refuseIfAnswering(
    run.workstation,
    missing,
    "its member may only be cut off, and is not replaced",
    hint,
  );
}

/** Joins an empty member as a learner, and waits until it has its vote. */
async function join(
  run: Run,
  client: Client,
  instead: readonly string[],
  target: TargetMachine,
  verb: "start" | "restart",
): Promise<void> {
  const { connection, survey, machine } = target;
  await expectReplacedAbsent(run, client, instead, target);

  if (survey.hasStaleLog) {
    const aside = await setDataAside(connection, `stale-${survey.identity?.id.slice(-8)}`);
    run.report.changed(machine.name, `move the member's log to ${aside}`);
  }

  const id = await runFlotillad(connection, survey.node, "identify");
  for (const former of instead) {
    if (former !== id) await client.call("DELETE /v1/members/:id", { path: { id: former } });
  }

  // This changes nothing if the member is already a learner from an interrupted run.
  await client.call("POST /v1/members", { body: { id, address: raftAddress(run, target) } });
  await controlService(connection, verb);

  const limit = {
    ms: joinLimitMs,
    message: `${id} did not catch up with the leader`,
    hint: `check that the members can reach each other on TCP port ${run.file.memberPort}, also with full-sized packets (MTU), and check \`journalctl -u flotillad\` on the machine`,
  };

  await waitFor(run, limit, async () => {
    const member = (await client.call("GET /v1/members")).members.find((each) => each.id === id);
    return member?.isVoter ? member : undefined;
  });
}
