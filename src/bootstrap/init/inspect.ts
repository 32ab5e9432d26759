// `flotillactl init` should not write a cluster file that bootstrap would refuse. This file runs bootstrap's checks on
// the machines beforehand, and collects what draft.ts needs.

import { rejectionHint } from "../../core/machine/ssh/ssh.ts";
import { type Login, withLogins } from "../login.ts";
import { chooseMesh, findOuterAddress, isBehindNat } from "../mesh/suggestion.ts";
import { createNodeInstaller } from "../node/installer.ts";
import { forEachMachine, problemOfError, type Run, retryOnTimeout } from "../run.ts";
import { checkMemberLogins } from "../sshd-access.ts";
import { inspectMachines, type TargetMachine } from "../survey.ts";
import { type Application, warningsOn } from "./application.ts";
import { describeMachine } from "./description.ts";
import { type DraftMachine, draftMachines } from "./draft.ts";
import { measureLinks } from "./links.ts";

export interface Inspection {
  readonly machines: readonly DraftMachine[];
  readonly roundTripMs: number | null;
  /** The names of the machines that are already members of a cluster. */
  readonly inCluster: readonly string[];
}

/** Bootstrap's own hints refer to a cluster file, which does not exist yet. */
const loginHints = {
  "machine-auth-failed": `name the login as USER@HOST, add your public key to its authorized_keys file, or specify a key with --ssh-identity-file (a key with a passphrase must be in ssh-agent); ${rejectionHint}`,
  // Cloud images admit root's key, but only to print the name of their user.
  "login-failed":
    "name another login as USER@HOST, or check this user's password expiry, login shell and shell startup files",
  "host-key-changed":
    "if the machine was reinstalled, remove its old key with ssh-keygen -R; otherwise another host may be impersonating it",
};

const unreachable =
  "name each machine as [USER@]HOST[:PORT], and add --jump if this host reaches it only through another";

const directHints = { ...loginHints, "machine-unreachable": unreachable, "machine-silent": unreachable };

/**
 * Checks the machines as bootstrap will, and changes nothing on them. `run.file` has only the operator's logins. Returns undefined
 * if any machine has failed; the report then says why. `avoided` has networks that a mesh must not overlap.
 */
export function inspectForDraft(
  given: Run,
  application: Application,
  avoided: readonly string[] = [],
): Promise<Inspection | undefined> {
  const run: Run = { ...given, hints: given.jump ? loginHints : directHints };
  const { report } = run;
  return withLogins(run, async (logins) => {
    const found = await forEachMachine(
      run,
      logins,
      async ({ machine, hostKey, connection, identity, keyFile }) => {
        const description = await describeMachine(connection);
        for (const warning of warningsOn(application, description)) report.warn(machine.name, warning);

        return {
          ...description,
          host: machine.address,
          outerAddress: await findOuterAddress(machine.address, description),
          user: machine.user,
          port: machine.port,
          hostKey,
          identity,
          keyFile,
          sshHost: machine.sshHost,
        };
      },
    );

    if (report.failures.length > 0) return undefined;

    const drafted = draftMachines(found);

    // Whether sshd admits the members depends on their addresses.
    const planned = asDrafted(logins, drafted);
    const machines = planned.map(({ machine }) => machine);
    const targets = await inspectMachines({ ...run, file: { ...run.file, machines } }, planned);

    for (const { machine, survey } of targets) {
      if (survey.identity && machine.isMember) {
        report.warn(machine.name, {
          message: `the machine is already a member of a cluster (${survey.identity.cluster})`,
          hint: "uninstall that cluster first; if its files are lost, bootstrap --recover restores your access",
        });
      }
    }

    const nodes = createNodeInstaller(run);
    await forEachMachine(run, targets, (target) =>
      nodes.check(target).catch((error) => {
        run.signal.throwIfAborted();
        report.warn(target.machine.name, problemOfError(error));
      }),
    );

    const { roundTripMs, isIsolated } = await measureNetwork(run, targets, drafted);
    const inCluster = drafted
      .filter(({ address }) =>
        targets.some(({ machine, survey }) => machine.address === address && survey.identity),
      )
      .map(({ name }) => name);

    if (report.failures.length > 0) {
      return undefined;
    }

    const measured = drafted.map((machine) => ({ ...machine, isIsolated }));
    const checked = await withMeshRejections(run, logins, measured, inCluster, avoided);
    return report.failures.length > 0 ? undefined : { machines: checked, roundTripMs, inCluster };
  });
}

/** If the machines need a mesh between their outer addresses, the lease must suit that path. */
async function measureNetwork(
  run: Run,
  targets: readonly TargetMachine[],
  drafted: readonly DraftMachine[],
): Promise<{ readonly roundTripMs: number | null; readonly isIsolated: boolean }> {
  const links = await measureLinks(run, targets);
  if (!links.hasFailures || !isBehindNat(drafted)) {
    return { ...links, isIsolated: false };
  }

  const outer = targets.flatMap((target) => {
    const address = drafted.find((one) => one.address === target.machine.address)?.outerAddress;
    return address ? { ...target, machine: { ...target.machine, address } } : [];
  });

  return { ...(await measureLinks(run, outer)), isIsolated: true };
}

const asDrafted = (logins: readonly Login[], drafted: readonly DraftMachine[]): Login[] =>
  logins.map((login, index) => {
    const { address, isMember } = drafted[index] ?? login.machine;
    return { ...login, machine: { ...login.machine, address, isMember } };
  });

/** Asks each sshd whether it would admit the members at the addresses that a mesh would give them. */
export async function withMeshRejections(
  run: Run,
  logins: readonly Login[],
  drafted: readonly DraftMachine[],
  inCluster: readonly string[],
  avoided: readonly string[],
): Promise<readonly DraftMachine[]> {
  // The operator's route is chosen later, and may replace a host that would be an obstacle.
  const routed = drafted.map((machine) => ({ ...machine, host: machine.address }));
  const { mesh, machines } = chooseMesh(routed, inCluster, avoided);
  if (mesh.subnet === null) {
    return drafted;
  }

  const planned = asDrafted(logins, machines);
  const members = planned.map(({ machine }) => machine).filter(({ isMember }) => isMember);
  const rejections = await forEachMachine(run, planned, async (login) => {
    const { faults } = await retryOnTimeout(run, () => checkMemberLogins(login, members, planned, true));
    return faults[0]?.message;
  });

  return drafted.map((machine, index) => ({ ...machine, meshRejection: rejections[index] }));
}
