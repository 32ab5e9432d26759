// The sequence of `flotillactl bootstrap`, which creates, repairs or upgrades a cluster so that it matches
// cluster.toml. Only what differs is changed, so a run can be repeated. Start at `bringUp`; steps.ts lists the steps.

import type { MachineView } from "../api/contract/machine.ts";
import { admit } from "./admission.ts";
import { advanceCaRotation, isCaRotating } from "./authority.ts";
import type { ListedMachine } from "./cluster-file.ts";
import { awaitReady, enrolment } from "./enrolment.ts";
import { withFormerWorkers } from "./former-workers.ts";
import { installFlotilla, retireSshKeys } from "./installation.ts";
import { type Login, withLogins } from "./login.ts";
import { type Assembling, assembleMembers, expectMembersUp, previewMembers } from "./membership.ts";
import { expectSameMesh, expectUnusedAddresses } from "./mesh/mesh.ts";
import { expectNoCopies, findMove, reuniteMembers } from "./move.ts";
import { expectNames } from "./name-resolution.ts";
import { createNodeInstaller } from "./node/installer.ts";
import { canAssemble } from "./plan.ts";
import { askReady, reportLostProtection } from "./protection.ts";
import { recoverState } from "./recovery.ts";
import type { Release } from "./release.ts";
import { beginRescue, completeRescue, hasRescueBegun, isRescue, resetReturned } from "./rescue.ts";
import { forEachMachine, problemOfError, type Run, withoutFailed } from "./run.ts";
import { listMachines, type Pass, takeSteps } from "./step.ts";
import { clusterSteps, machineSteps, networkSteps, softwareSteps } from "./steps.ts";
import { asSeen, inspectMachines, membersAmong, type TargetMachine } from "./survey.ts";
import { checkBeforeUpgrade, clientOfOutdated, expectUpgradable } from "./upgrade.ts";

/** The machines as the cluster sees them, or undefined if there is no cluster to ask. Failures are in the report. */
type Outcome = readonly MachineView[] | undefined;

type BootstrapRun = Run & Pick<Pass, "release" | "isFirst">;

/** Turns the machines of cluster.toml into a cluster of this release, as far as possible. */
export const bootstrap = (run: Run, release: Release): Promise<Outcome> =>
  withLogins(run, (logins) => bringUpAndRotate({ ...run, release, isFirst: true }, logins));

/** To replace the CA, it brings the cluster up several times. */
async function bringUpAndRotate(run: BootstrapRun, logins: readonly Login[]): Promise<Outcome> {
  const inspect = (): Promise<readonly TargetMachine[]> => inspectMachines(run, logins);
  const inspected = await inspect();

  // A rescue stops the survivors, and opens their data directories directly.
  if (!isRescue(run)) await expectUpgradable(run, inspected);
  await expectSameMesh(run, inspected);

  const targets = await resetReturned(run, inspected, inspect);
  if (run.isRecovering) await recoverState(run, targets);

  let machines = await (isRescue(run) ? rescue(run, targets, logins) : restoreOrBringUp(run, targets));
  while (!run.isDry && isCaRotating(run.state)) {
    const waiting = run.file.machines
      .filter(({ name, isMember }) => isMember && run.report.hasFailed(name))
      .map(({ name }) => name);

    if (!machines || waiting.length > 0) {
      run.report.warn("cluster", {
        message: `CA rotation is incomplete: waiting for ${waiting.join(", ") || "the members"}`,
        hint: "both CAs remain valid until the rotation completes; run bootstrap again to continue",
      });
      break;
    }

    advanceCaRotation(run.state);
    machines = await bringUp(
      { ...run, isFirst: false, restore: undefined, rotated: new Set() },
      await inspect(),
    );
  }

  return machines;
}

async function rescue(
  run: BootstrapRun,
  targets: readonly TargetMachine[],
  logins: readonly Login[],
): Promise<Outcome> {
  const checked = hasRescueBegun(run) ? run : await expectNoCopies(run, targets);
  const restore = await beginRescue(run, targets);
  return run.isDry
    ? undefined
    : restoreOrBringUp({ ...checked, restore }, await inspectMachines(run, logins));
}

async function restoreOrBringUp(run: BootstrapRun, targets: readonly TargetMachine[]): Promise<Outcome> {
  if (run.restore) {
    expectUnusedAddresses(run, targets, run.restore);
  }

  const restore = run.restore && (await withFormerWorkers(run, run.restore, targets));
  return bringUp({ ...run, restore }, targets);
}

async function bringUp(run: BootstrapRun, targets: readonly TargetMachine[]): Promise<Outcome> {
  try {
    const { admitted, credentials, quorum } = await admit(run, targets);
    const admission = { ...run, credentials, quorum, unconnected: new Set<ListedMachine>() };
    const pass: Pass = { ...admission, move: await findMove(admission, admitted) };

    // A new cluster is not begun unless all of its machines can join.
    const isBlocked = (left: readonly TargetMachine[]): boolean =>
      quorum.kind === "found" && left.length < admitted.length;

    const nodes = createNodeInstaller(run);
    await forEachMachine(run, withoutFailed(run, admitted), nodes.check);
    if (isBlocked(withoutFailed(run, admitted))) return undefined;

    await checkBeforeUpgrade(pass, admitted);
    await takeSteps(pass, admitted, networkSteps);
    const connected = await reuniteMembers(pass, withoutFailed(run, admitted));
    if (isBlocked(connected)) return undefined;

    await takeSteps(pass, connected, softwareSteps);
    const supplied = await nodes.plan(connected);
    if (isBlocked(supplied)) return undefined;

    await takeSteps(pass, connected, machineSteps);
    const assembling = await installFlotilla(pass, supplied, nodes);
    const failed = membersAmong(admitted).filter(({ machine }) => run.report.hasFailed(machine.name));
    if (!canAssemble(quorum, failed.map(asSeen))) return undefined;

    return await (run.isDry ? previewCluster : startCluster)(pass, connected, assembling);
  } catch (error) {
    run.signal.throwIfAborted();
    run.report.fail("cluster", problemOfError(error));
    return undefined;
  }
}

async function startCluster(
  pass: Pass,
  targets: readonly TargetMachine[],
  assembling: Assembling,
): Promise<Outcome> {
  const outdated = clientOfOutdated(pass, targets);
  const protection = outdated && (await askReady(pass, outdated));

  const client = await assembleMembers(pass, assembling);
  const clusterPass = { ...pass, client, isFounded: true };

  // A rescue waits until the leader has reached the survivors, so their addresses must be right first.
  const moved = targets.filter(({ machine }) => pass.move.machines.includes(machine));
  if (isRescue(pass)) await takeSteps(clusterPass, moved, [enrolment]);

  await completeRescue(pass, client);
  await takeSteps(clusterPass, targets, clusterSteps);

  const machines = await awaitReady(pass, client, targets);
  await expectMembersUp(pass, client, assembling);
  await expectNames(pass, targets, machines);
  await retireSshKeys(pass, client, targets, machines, assembling.steps);
  if (protection) await reportLostProtection(pass, client, protection);

  return machines;
}

/** A dry run has no result to wait for. */
async function previewCluster(
  pass: Pass,
  targets: readonly TargetMachine[],
  assembling: Assembling,
): Promise<Outcome> {
  await expectNames(pass, targets);

  const client = await previewMembers(pass, assembling);
  if (!client) return undefined;

  const clusterPass = { ...pass, client, isFounded: pass.quorum.kind === "exists" };
  await takeSteps(clusterPass, targets, clusterSteps);
  return listMachines(clusterPass);
}
