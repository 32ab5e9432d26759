// Installs Flotilla on all machines at once: Node, the release, the members' files and their SSH keys. plan.ts decides
// what a machine needs, and operations.ts has the single operations. Start at `installFlotilla`.

import type { Client } from "../api/client/client.ts";
import type { MachineView } from "../api/contract/machine.ts";
import type { MachineFile } from "../core/lease/machine-files.ts";
import { sudoFiles } from "../core/machine/files/files.ts";
import { FlotillaError } from "../util/error.ts";
import { keyComment, memberFiles } from "./member-files.ts";
import type { Assembling } from "./membership.ts";
import type { NodeInstaller, SuppliedMachine } from "./node/installer.ts";
import {
  authorizeKeys,
  controlService,
  dropFormerSshKey,
  makeSshKey,
  switchRelease,
  takeSshKey,
  unpack,
} from "./operations.ts";
import { isForRestart, type Preparation, planMachines, sshKeysOf } from "./plan.ts";
import { forEachMachine, type Run, withoutFailed } from "./run.ts";
import { carryOut, type Pass } from "./step.ts";
import { asSeen, membersAmong, type TargetMachine } from "./survey.ts";
import { clockPpmOf } from "./verdict.ts";

/** Returns the members that can be started. */
export async function installFlotilla(
  pass: Pass,
  supplied: readonly SuppliedMachine[],
  nodes: NodeInstaller,
): Promise<Assembling> {
  const { file, report, release, quorum, credentials } = pass;
  const files = filesOf(pass, membersAmong(supplied));

  // A member on which a step has failed may still lead, so the other machines must accept its key.
  const planned = supplied
    .map((target) => ({ ...asSeen(target), node: target.node, files: files.get(target.machine.name) }))
    .filter(({ name, survey }) => !report.hasFailed(name) || survey.sshKey !== undefined);

  const wanted = { release: release.name, isRotatingSshKeys: pass.rotated.has("ssh-keys") };
  const steps = planMachines(file.name, wanted, planned).filter(({ on }) => !report.hasFailed(on));

  await carryOut(pass, {
    changes: steps.map(({ on, what }) => ({ about: on, what })),
    apply: () => prepareMachines(pass, supplied, { steps, files }, nodes),
  });

  return { members: withoutFailed(pass, membersAmong(supplied)), quorum, credentials, steps, files };
}

/** The files that each member should have. For members that do not answer, their last known clock error counts. */
function filesOf(run: Pass, members: readonly TargetMachine[]): Map<string, readonly MachineFile[]> {
  for (const { machine, facts } of members) run.state.noteClock(machine.name, clockPpmOf(machine, facts));

  // Any member may lead, so the worst clock counts.
  const clockPpm = Math.max(
    ...run.file.machines.filter(({ isMember }) => isMember).map(({ name }) => run.state.clockPpm(name)),
  );
  return new Map(
    members.flatMap(({ machine, survey }) => {
      const own = run.credentials.members.get(machine.name);
      if (!own) return [];

      const { cluster } = run.state;
      const node = survey.node ?? "node";
      return [[machine.name, memberFiles(machine, run.file, { cluster, credentials: own, clockPpm, node })]];
    }),
  );
}

/**
 * Runs the steps on all machines at once. SSH keys are made first, because every machine must accept those of all members. On a
 * running member the new release is only unpacked, and the other changes wait for its restart.
 */
async function prepareMachines(
  run: Pass,
  targets: readonly TargetMachine[],
  { steps, files }: Pick<Assembling, "steps" | "files">,
  nodes: NodeInstaller,
): Promise<void> {
  const { file, report, release } = run;
  const keys = new Map(targets.map(({ machine, survey }) => [machine.name, sshKeysOf(survey)]));

  const stepsOf = (target: TargetMachine, isWanted: (step: Preparation) => boolean): Preparation[] =>
    steps.filter((step) => step.on === target.machine.name && isWanted(step));

  const doSteps = async (isWanted: (step: Preparation) => boolean): Promise<void> => {
    const able = withoutFailed(run, targets);
    await forEachMachine(run, able, async (target) => {
      for (const step of stepsOf(target, isWanted)) {
        run.progress(`${step.on}: ${step.what}`);
        await doStep(target, step);
        if (!isForRestart(step, target.survey)) report.changed(step.on, step.what);
      }
    });
  };

  const doStep = async (target: TargetMachine, step: Preparation): Promise<void> => {
    const { connection, machine, survey } = target;
    switch (step.kind) {
      case "make-ssh-key":
        keys.get(step.on)?.push(await makeSshKey(connection, keyComment(file.name, step.on), step.isNext));
        return;
      case "take-ssh-key":
        return isForRestart(step, survey) ? undefined : takeSshKey(connection);
      case "install-node":
        return nodes.install(target, step.node);
      case "install":
        await unpack(connection, release);
        return isForRestart(step, survey) ? undefined : switchRelease(connection, release.name);
      case "write": {
        if (isForRestart(step, survey)) return;
        const wanted = files.get(machine.name) ?? [];
        return sudoFiles(connection).write(wanted.filter(({ path }) => step.paths.includes(path)));
      }
      case "authorize":
        return authorizeKeys(
          connection,
          step.members.flatMap((member) =>
            (keys.get(member) ?? []).map((key) => ({ key, comment: keyComment(file.name, member) })),
          ),
        );
      case "enable":
        return controlService(connection, "enable");
      default:
        throw new FlotillaError("internal", `unknown step ${JSON.stringify(step satisfies never)}`);
    }
  };

  await doSteps(({ kind }) => kind === "make-ssh-key");
  await doSteps(({ kind }) => kind !== "make-ssh-key");
}

/**
 * Ends the rotation of SSH keys. Once every machine has accepted the leader's new key, members and machines remove the former keys.
 * Until then both are valid, and the missing machines are reported.
 */
export async function retireSshKeys(
  run: Run,
  client: Client,
  targets: readonly TargetMachine[],
  machines: readonly MachineView[],
  steps: readonly Preparation[],
): Promise<void> {
  const { file, report } = run;

  const took = ({ machine }: TargetMachine) =>
    steps.some(({ on, kind }) => on === machine.name && kind === "take-ssh-key");

  const withFormerKey = targets.filter((target) => target.survey.formerSshKey !== undefined || took(target));
  if (withFormerKey.length === 0) return;

  const refusing = await machinesRefusing(client, targets, machines);
  const failed = file.machines.map(({ name }) => name).filter((name) => report.hasFailed(name));
  const waiting = [...new Set([...failed, ...refusing])];

  if (waiting.length > 0) {
    report.warn("cluster", {
      message: `the old SSH keys remain valid, because ${waiting.join(", ")} may not accept the new keys yet`,
      hint: "run bootstrap again when these machines are reachable; on machines not listed in cluster.toml, add the members' keys manually",
    });
    return;
  }

  const keys = await forEachMachine(run, withFormerKey, async ({ connection, machine }) => ({
    key: await dropFormerSshKey(connection),
    comment: keyComment(file.name, machine.name),
  }));
  await forEachMachine(run, targets, ({ connection }) => authorizeKeys(connection, keys));
  for (const { machine } of withFormerKey) report.changed(machine.name, "remove the old SSH key");
}

/** Machines that do not accept the leader's present key, or that this run has not visited. */
async function machinesRefusing(
  client: Client,
  targets: readonly TargetMachine[],
  machines: readonly MachineView[],
): Promise<string[]> {
  const refusals = machines.map(async ({ id, address, port, user }) => {
    const target = targets.find(({ facts }) => facts.machineId === id);
    const answer = await client
      .call("POST /v1/machines/probe", { body: { address, port, user } })
      .catch(() => undefined);
    return target && answer?.machineId === id ? [] : [target?.machine.name ?? address];
  });

  return (await Promise.all(refusals)).flat();
}
