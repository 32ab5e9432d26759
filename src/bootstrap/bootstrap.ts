// The sequence of `flotillactl bootstrap`, which creates, repairs or upgrades a cluster so that it matches
// cluster.toml. `bringUp` has the steps: examine the machines (survey.ts), install what they lack (prepare.ts), start
// the members (membership.ts), and enrol the machines (enrolment.ts). Only what differs is changed, so a run can be
// repeated.

import type { Client } from "../api/client/client.ts";
import type { MachineView } from "../api/contract/machine.ts";
import type { MachineFile } from "../core/lease/machine-files.ts";
import { nameOf } from "../core/raft/identity.ts";
import { FlotillaError } from "../util/error.ts";
import {
  advanceCaRotation,
  type ClusterCredentials,
  clientOf,
  ensureCredentials,
  isCaRotating,
} from "./authority.ts";
import { warnOfChainedCommands } from "./chained-commands.ts";
import type { ListedMachine } from "./cluster-file.ts";
import { dryRunCluster } from "./dry-run.ts";
import { prepareEarlyoom, suggestEarlyoom } from "./earlyoom.ts";
import { awaitReady, enrolMachines } from "./enrolment.ts";
import { originalOf, refuseRemoved, retireMembers } from "./former-members.ts";
import { withFormerWorkers } from "./former-workers.ts";
import { prepareGuestAgents } from "./guest-agent.ts";
import { warnOfImplicitInstances } from "./implicit-instances.ts";
import { judgeLease } from "./init/lease.ts";
import { type Login, withLogins } from "./login.ts";
import { memberFiles } from "./member-files.ts";
import { assembleMembers, expectMembersUp } from "./membership.ts";
import { checkContainers } from "./mesh/checks.ts";
import { expectSameMesh, expectUnusedAddresses, prepareMesh } from "./mesh/mesh.ts";
import { expectNames } from "./name-resolution.ts";
import { checkConnections } from "./network.ts";
import { createNodeInstaller } from "./node/installer.ts";
import {
  canAssemble,
  foreignClusterHint,
  isForeign,
  planMachines,
  planQuorum,
  type Quorum,
  type SeenMember,
} from "./plan.ts";
import { installPackages, prepareMachines, preparePools, retireSshKeys } from "./prepare.ts";
import { askReady, reportLostProtection } from "./protection.ts";
import { recoverState } from "./recovery.ts";
import type { Release } from "./release.ts";
import { expectCurrentAuthority, renewExpired, warnOfOlderState } from "./renewal.ts";
import { beginRescue, completeRescue, isRescue, resetReturned } from "./rescue.ts";
import { forEachMachine, problemOfError, type Run, withoutFailed } from "./run.ts";
import { warnIfUnstable } from "./stability.ts";
import { inspectMachines, isBlank, type Site } from "./survey.ts";
import { prepareSyncVolumes } from "./sync-volumes.ts";
import { clockPpmOf, judgeClocks, judgeNames, type MachineProblem } from "./verdict.ts";

/**
 * Turns the machines of cluster.toml into a cluster with `bringUp`. To replace the CA, it does so several times.
 */
export const bootstrap = (run: Run, release: Release): Promise<readonly MachineView[] | undefined> =>
  withLogins(run, (logins) => bringUpAndRotate({ ...run, release }, logins));

interface BootstrapRun extends Run {
  readonly release: Release;
}

async function bringUpAndRotate(
  run: BootstrapRun,
  logins: readonly Login[],
): Promise<readonly MachineView[] | undefined> {
  const inspect = (): Promise<readonly Site[]> => inspectMachines(run, logins);
  const inspected = await inspect();
  await expectSameMesh(run, inspected);

  const sites = await resetReturned(run, inspected, inspect);
  if (run.isRecovering) await recoverState(run, sites);

  let machines = await (isRescue(run) ? rescue(run, sites, logins) : restoreOrBringUp(run, sites));
  while (!run.isDry && isCaRotating(run.state)) {
    const waiting = listedMembers(run).filter(({ name }) => run.report.hasFailed(name));
    if (!machines || waiting.length > 0) {
      run.report.warn("cluster", unfinished(names(waiting)));
      break;
    }

    advanceCaRotation(run.state);
    machines = await bringUp(
      { ...run, restore: undefined, rotated: new Set() },
      await inspectMachines(run, logins),
      false,
    );
  }

  return machines;
}

async function rescue(
  run: BootstrapRun,
  sites: readonly Site[],
  logins: readonly Login[],
): Promise<readonly MachineView[] | undefined> {
  const restore = await beginRescue(run, sites);
  return run.isDry ? undefined : restoreOrBringUp({ ...run, restore }, await inspectMachines(run, logins));
}

async function restoreOrBringUp(
  run: BootstrapRun,
  sites: readonly Site[],
): Promise<readonly MachineView[] | undefined> {
  if (run.restore) {
    expectUnusedAddresses(run, sites, run.restore);
  }

  const restore = run.restore && (await withFormerWorkers(run, run.restore, sites));
  return bringUp({ ...run, restore }, sites, true);
}

const unfinished = (waiting: readonly string[]): MachineProblem => ({
  message: `CA rotation is incomplete: waiting for ${waiting.join(", ") || "the members"}`,
  hint: "both CAs remain valid until the rotation completes; run bootstrap again to continue",
});

/**
 * Turns the machines of cluster.toml into a cluster, as far as possible. Failures are in the report. Returns the machines as the
 * cluster then sees them, or undefined if there is no cluster to ask.
 */
async function bringUp(
  run: BootstrapRun,
  sites: readonly Site[],
  isFirstPass: boolean,
): Promise<readonly MachineView[] | undefined> {
  const { release } = run;
  try {
    const ours = sites.filter(
      (site) => !refuseForeign(run, site) && !refuseRenamed(run, site) && !refuseCopy(run, site, sites),
    );
    const blank = new Set(names(ours.filter(({ survey }) => isBlank(survey)).map(({ machine }) => machine)));
    const absent = listedMembers(run).filter((machine) => !sites.some((site) => site.machine === machine));
    const foreign = sites.filter((site) => site.machine.isMember && !ours.includes(site)).map(seen);

    // A run that is refused anyway must not leave a new CA behind.
    if (foreign.length > 0) grantedQuorum(run, [...membersAmong(ours).map(seen), ...foreign], names(absent));
    await expectCurrentAuthority(run, ours);
    await warnOfOlderState(run, ours);

    const credentials = await ensureCredentials(run.state, run.file, { ...run, blank }, new Date());
    const admitted = await refuseRemoved(run, await renewExpired(run, ours, credentials), credentials);
    warnOfMembers(run, membersAmong(admitted));

    const quorum = grantedQuorum(run, [...membersAmong(admitted).map(seen), ...foreign], names(absent));

    // A restored cluster has the lease of its snapshot.
    const shortLease = quorum.kind === "found" && !run.restore && judgeLease(run.file.lease);
    if (shortLease) run.report.warn("cluster", shortLease);

    const clientOfOutdated = (among: readonly Site[]): Client | undefined => {
      const [first, ...others] = among
        .filter(({ survey }) => survey.isActive && survey.release !== release.name)
        .map(({ machine }) => machine);
      return first && clientOf(run, credentials, first, others);
    };

    const nodes = createNodeInstaller(run);
    const supplied = await forEachMachine(run, admitted, (site) => nodes.check(site).then(() => site));

    // A new cluster needs all of its members.
    const isBlocked = (left: readonly Site[]): boolean =>
      quorum.kind === "found" && left.length < admitted.length;

    if (isBlocked(supplied)) return undefined;

    const upgraded = clientOfOutdated(membersAmong(supplied));
    if (isFirstPass && upgraded) await warnIfUnstable(run, upgraded);
    if (isFirstPass && upgraded) await warnOfChainedCommands(run, upgraded);
    if (isFirstPass && upgraded) await warnOfImplicitInstances(run, upgraded);
    if (isFirstPass && upgraded) suggestEarlyoom(run);

    const meshed = isFirstPass
      ? await prepareMesh(run, supplied, credentials, quorum.kind === "found")
      : supplied;
    if (isBlocked(meshed)) return undefined;

    if (isFirstPass) await checkConnections(run, meshed);
    await installPackages(run, meshed);
    if (isFirstPass) await checkContainers(run, withoutFailed(run, meshed));

    const own = await nodes.plan(meshed);
    if (isBlocked(own)) return undefined;

    const members = membersAmong(own);
    const files = filesOf(run, members, credentials);
    const steps = planMachines(
      run.file.name,
      { release: release.name, isRotatingSshKeys: run.rotated.has("ssh-keys") },
      own.map(({ machine: { name }, survey, node }) => ({ name, survey, node, files: files.get(name) })),
    );

    await preparePools(run, own);
    await prepareSyncVolumes(run, own);
    await prepareGuestAgents(run, own);
    await prepareEarlyoom(run, own);

    if (run.isDry) {
      for (const step of steps) run.report.changed(step.on, step.what);
      return await dryRunCluster(run, { members, quorum, credentials, steps, files }, own);
    }

    await prepareMachines(run, own, { steps, files }, release, nodes);
    const failed = membersAmong(admitted).filter(({ machine }) => run.report.hasFailed(machine.name));
    if (!canAssemble(quorum, failed.map(seen))) return undefined;

    const able = withoutFailed(run, members);
    const assembling = { members: able, quorum, credentials, steps, files };
    const outdated = clientOfOutdated(able);
    const before = outdated && (await askReady(run, outdated));
    const client = await assembleMembers(run, assembling);

    await completeRescue(run, client);
    await enrolMachines(run, client, withoutFailed(run, own));
    await retireMembers(run, client, withoutFailed(run, own));

    const machines = await awaitReady(run, client, own);
    await expectMembersUp(run, client, assembling);
    await expectNames(run, own, machines);

    await retireSshKeys(run, client, own, machines, steps);
    if (before) await reportLostProtection(run, client, before);
    return machines;
  } catch (error) {
    run.signal.throwIfAborted();
    run.report.fail("cluster", problemOfError(error));
    return undefined;
  }
}

const names = (machines: readonly ListedMachine[]): string[] => machines.map(({ name }) => name);
const listedMembers = ({ file }: Run): ListedMachine[] => file.machines.filter(({ isMember }) => isMember);
const membersAmong = (sites: readonly Site[]): Site[] => sites.filter(({ machine }) => machine.isMember);
const seen = ({ machine, survey }: Site) => ({ name: machine.name, survey });

/** Returns how to get a quorum. Without one it throws, so that nothing is changed. */
function grantedQuorum(
  { state, restore }: Run,
  members: readonly SeenMember[],
  absent: readonly string[],
): Quorum {
  const quorum = planQuorum(state.cluster, state.founding(), members, absent);
  if (quorum.kind === "refused") throw new FlotillaError("no-quorum", quorum.message, { hint: quorum.hint });
  if (restore && quorum.kind === "exists") {
    throw new FlotillaError("cluster-exists", "cannot restore a snapshot into an existing cluster", {
      hint: "use a different --state-dir to create a new cluster; if the snapshot is already restored, run bootstrap without --restore",
    });
  }

  return quorum;
}

/** Refuses members of another cluster. A machine that only runs units may have been a member before. */
function refuseForeign({ report, state }: Run, site: Site): boolean {
  if (!site.machine.isMember || !isForeign(seen(site), state.cluster)) return false;

  report.fail(site.machine.name, {
    message: `the machine is a member of another cluster (${site.survey.identity?.cluster})`,
    hint: foreignClusterHint,
  });
  return true;
}

/** Refuses a new name for a member, because its id, its certificate and its data contain the old one. */
function refuseRenamed({ report }: Run, { machine, survey: { identity } }: Site): boolean {
  const name = identity && nameOf(identity.id);
  if (!machine.isMember || name === undefined || name === machine.name) return false;

  report.fail(machine.name, {
    message: `the machine is member ${name}, and members cannot be renamed`,
    hint: `set its name to ${name} in cluster.toml; only workers can be renamed`,
  });
  return true;
}

/** Refuses a copy of a member before it joins the mesh, where two daemons would have one identity. */
function refuseCopy({ report }: Run, site: Site, sites: readonly Site[]): boolean {
  const original = originalOf(site, sites);
  if (!original) return false;

  report.fail(site.machine.name, {
    message: `the machine is a copy of ${original.machine.name}, and its flotillad runs as that member`,
    hint: "reinstall the copy, which has the member's keys; or run as root on it: systemctl disable --now flotillad",
  });
  return true;
}

function warnOfMembers({ report, file }: Run, members: readonly Site[]): void {
  const problems = [judgeNames(file.machines), judgeClocks(members.map(seen))];
  for (const problem of problems) if (problem) report.warn("cluster", problem);
}

/** The files that each member should have. For members that do not answer, their last known clock error counts. */
function filesOf(
  run: Run,
  members: readonly Site[],
  credentials: ClusterCredentials,
): Map<string, readonly MachineFile[]> {
  for (const { machine, facts } of members) run.state.noteClock(machine.name, clockPpmOf(machine, facts));

  // Any member may lead, so the worst clock counts.
  const clockPpm = Math.max(...listedMembers(run).map(({ name }) => run.state.clockPpm(name)));
  return new Map(
    members.flatMap(({ machine, survey }) => {
      const own = credentials.members.get(machine.name);
      if (!own) return [];

      const { cluster } = run.state;
      const node = survey.node ?? "node";
      return [[machine.name, memberFiles(machine, run.file, { cluster, credentials: own, clockPpm, node })]];
    }),
  );
}
