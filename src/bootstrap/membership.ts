import type { Client } from "../api/client/client.ts";
import { type Backup, encodeBackup } from "../core/cluster/snapshot-file.ts";
import type { MachineFile } from "../core/lease/machine-files.ts";
import { formatAddress } from "../core/raft/address.ts";
import { FlotillaError } from "../util/error.ts";
import { changeoverOf } from "./changeover.ts";
import { type ClusterCredentials, clientOf } from "./credentials.ts";
import { type MemberRestarts, readyMachines, restartMember } from "./member-restart.ts";
import {
  complainOfRemoved,
  hasData,
  type MemberStep,
  type PreparedMember,
  planMembers,
  planStarts,
  type StartStep,
} from "./member-steps.ts";
import { isForRestart, type Preparation } from "./plan.ts";
import type { Quorum } from "./quorum.ts";
import { problemOfError } from "./report.ts";
import { type Run, waitFor } from "./run.ts";
import { controlService, foundFrom, runFlotillad } from "./run-steps.ts";
import type { Site } from "./site.ts";
import type { MachineProblem } from "./verdict.ts";

export interface Assembling {
  /** The listed members that are prepared. */
  readonly members: readonly Site[];
  readonly quorum: Quorum;
  readonly credentials: ClusterCredentials;
  /** The steps that were planned for the machines. */
  readonly steps: readonly Preparation[];
  readonly files: ReadonlyMap<string, readonly MachineFile[]>;
}

const leaderLimitMs = 15_000;
const joinLimitMs = 60_000;
/** Members that have just started, on busy machines, may elect more than once. */
const retryForMs = 30_000;

/** Whether the member runs with an old file, release or key. */
const isChanged = ({ machine, survey }: Site, { steps }: Assembling): boolean =>
  survey.isStale ||
  steps.some(({ on, kind }) => on === machine.name && kind !== "authorize" && kind !== "enable");

const raftAddress = ({ file }: Run, { machine }: Site): string =>
  formatAddress({ host: machine.address, port: file.memberPort });

export const preparedMembers = (run: Run, assembling: Assembling): PreparedMember[] =>
  assembling.members.map((site) => ({
    name: site.machine.name,
    survey: site.survey,
    isChanged: isChanged(site, assembling),
    address: raftAddress(run, site),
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
  const steps = planMembers(quorum, prepared, (await client.call("GET /v1/members")).members);
  // One step after another, because Raft changes one member at a time, and two restarts at once could lose the quorum.
  const restarts = { client, credentials: assembling.credentials, ready: await readyMachines(client) };
  let fallen: string | undefined;
  for (const step of steps) {
    // After a failed restart no other member is restarted. The cause, such as a broken release, could stop them all.
    if (step.kind === "restart" && fallen !== undefined) run.report.fail(step.on, notRestarted(fallen));
    else
      await attempt(run, step, assembling, (one, site) => changeMember(run, one, site, assembling, restarts));
    if (step.kind === "restart" && run.report.hasFailed(step.on)) fallen ??= step.on;
  }
  return client;
}

const notRestarted = (fallen: string): MachineProblem => ({
  message: `flotillad was not restarted, because the restart of ${fallen} failed`,
  hint: `fix ${fallen}, then run bootstrap again`,
});

/** Runs a step and reports it. A member whose step failed gets no further steps. */
async function attempt<Step extends StartStep | MemberStep>(
  run: Run,
  step: Step,
  { members }: Assembling,
  work: (step: Step, site: Site, run: Run) => Promise<void>,
): Promise<void> {
  run.signal.throwIfAborted();
  const site = members.find(({ machine }) => machine.name === step.on);
  if (!site || run.report.hasFailed(step.on)) return;
  run.progress(`${step.on}: ${step.what}`);
  try {
    await work(step, site, run);
    run.report.changed(step.on, step.what);
  } catch (error) {
    run.signal.throwIfAborted();
    run.report.fail(step.on, problemOfError(error));
  }
}

/** Saves "begun" before it founds, and "done" before any member starts. So a repeated run can neither skip the founding nor repeat it. */
async function startMember(step: StartStep, { connection, survey }: Site, run: Run): Promise<void> {
  const { state, restore, report } = run;
  if (step.kind === "start") return controlService(connection, "start");
  state.setFounding("begun");
  if (survey.isActive) await controlService(connection, "stop");
  if (restore) {
    await foundFrom(connection, survey.node, encodeBackup(restore));
    report.changed("cluster", describeRestore(restore));
  } else await runFlotillad(connection, survey.node, "found");
  state.setFounding("done");
}

export const describeRestore = ({ state: { cluster } }: Backup): string =>
  `restore the state of cluster ${cluster}`;

async function changeMember(
  run: Run,
  step: MemberStep,
  site: Site,
  assembling: Assembling,
  restarts: MemberRestarts,
): Promise<void> {
  const { client } = restarts;
  switch (step.kind) {
    case "move":
      await client.call("POST /v1/members", { body: { id: step.id, address: step.to } });
      return;
    case "restart":
      return restart(run, site, assembling, restarts);
    case "join":
      return join(run, client, step.instead, site, assembling);
    case "expelled":
      throw new FlotillaError("member-removed", step.what, complainOfRemoved(step.id));
    default:
      throw new FlotillaError("internal", `unknown step ${JSON.stringify(step satisfies never)}`);
  }
}

/** Restarts a member with the changes that wait for its restart. */
async function restart(
  run: Run,
  site: Site,
  { steps, files }: Assembling,
  restarts: MemberRestarts,
): Promise<void> {
  const { name } = site.machine;
  const waiting = steps.filter((step) => step.on === name && isForRestart(step, site.survey));
  await restartMember(run, site, changeoverOf(waiting, files.get(name) ?? []), restarts);
  for (const step of waiting) run.report.changed(name, step.what);
}

/** The API of a member that has a quorum. If that member fails later, the client uses another one. */
async function reachCluster(run: Run, { members, credentials }: Assembling): Promise<Client> {
  const ports = `${run.file.memberPort} and ${run.file.memberPort + 1}`;
  const limit = {
    ms: leaderLimitMs,
    message: `cannot reach a member that has quorum (tried ${members.map(({ machine }) => machine.name).join(", ")})`,
    hint: `a majority of the members must be up, and TCP ports ${ports} must be reachable between members and from this host. No new cluster was created`,
  };
  let turn = 0;
  return waitFor(run, limit, async () => {
    const site = members[turn++ % members.length];
    if (!site) return undefined;
    const client = clientOf(run, credentials, site.machine);
    // `version` answers at once without a leader. Other requests would wait for one.
    if ((await client.call("GET /v1/version")).leader === undefined) return undefined;
    await client.call("GET /v1/members");
    const others = members.filter((other) => other !== site).map(({ machine }) => machine);
    return clientOf(run, credentials, site.machine, others, { retryForMs });
  });
}

/** Joins an empty member as a learner, and waits until it has its vote. */
async function join(
  run: Run,
  client: Client,
  instead: readonly string[],
  site: Site,
  assembling: Assembling,
): Promise<void> {
  const { connection, survey } = site;
  const id = await runFlotillad(connection, survey.node, "identify");
  for (const former of instead)
    if (former !== id) await client.call("DELETE /v1/members/:id", { path: { id: former } });
  // This changes nothing if the member is already a learner from an interrupted run.
  await client.call("POST /v1/members", { body: { id, address: raftAddress(run, site) } });
  await controlService(connection, isChanged(site, assembling) ? "restart" : "start");
  const limit = {
    ms: joinLimitMs,
    message: `${id} did not catch up with the leader`,
    hint: `check that the members can reach each other on TCP port ${run.file.memberPort}, and check \`journalctl -u flotillad\` on the machine`,
  };
  await waitFor(run, limit, async () => {
    const member = (await client.call("GET /v1/members")).members.find((each) => each.id === id);
    return member?.isVoter ? member : undefined;
  });
}
