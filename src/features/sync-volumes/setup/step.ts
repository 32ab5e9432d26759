// Prepares the machines for synchronous volumes. Only those with drbd-utils are checked, and every finding is a warning, because
// that package has other uses.

import { listedPackages } from "../../../bootstrap/cluster-file.ts";
import { commandsToTrust, type Firewall, howToRun } from "../../../bootstrap/firewall.ts";
import { configuration } from "../../../bootstrap/member-files.ts";
import {
  type Attempt,
  type Blocked,
  connectFrom,
  judgeBlocked,
  listenOn,
  orWarn,
  type Path,
  readFirewall,
} from "../../../bootstrap/network.ts";
import { runShell } from "../../../bootstrap/operations.ts";
import { forEachMachine, type Run } from "../../../bootstrap/run.ts";
import {
  hasPendingChanges,
  mayLoadModules,
  planForMachines,
  type Step,
  type Task,
  task,
} from "../../../bootstrap/step.ts";
import type { TargetMachine } from "../../../bootstrap/survey.ts";
import type { MachineProblem } from "../../../bootstrap/verdict.ts";
import { runAsRoot } from "../../../core/machine/ssh/exec.ts";
import { formatSize } from "../../../core/unit/values.ts";
import { DEFAULT_VOLUME_BYTES } from "../../datasets/options/data.ts";
import { FIRST_PORT, VOLUMES_MAX } from "../decisions/ports.ts";
import { copiesDirectory, engineFile, parseSurvey } from "../scripts.ts";
import { suggestSync } from "./suggestion.ts";

const privateNetworkFile = `${configuration}/private-network`;

/** Volumes take their ports from the start of the range, so the test uses its end. */
const ports = { firstPort: FIRST_PORT, port: FIRST_PORT + VOLUMES_MAX - 1 };
const INTERFACE_PREFIX = "flsync";

/** `uninstall` must stop the volumes between its own phases, so it calls images.ts itself. */
export const syncVolumes: Step = {
  suggest: suggestSync,

  async *plan(pass, targets) {
    yield planForMachines(pass, withData(targets), async (target) => planMarker(pass, target));
  },

  async check(pass, targets) {
    const found = await forEachMachine(pass, withData(targets), (target) =>
      orWarn(pass, target, "cannot check what DataStandby=sync needs", checkMachine(pass, target)),
    );

    await checkPorts(
      pass,
      found.filter((target) => target !== undefined).filter(({ machine }) => !pass.unconnected.has(machine)),
    );
  },
};

const withData = (targets: readonly TargetMachine[]): TargetMachine[] =>
  targets.filter(({ machine }) => !machine.isWitness);

/** Plans to create or remove the marker file of `private_network`. Where it exists, synchronous volumes do not encrypt their traffic. */
function planMarker({ file }: Run, { connection, survey }: TargetMachine): Task[] {
  const isPrivate = file.private_network === true;
  if (survey.hashes.has(privateNetworkFile) === isPrivate) return [];

  const change = isPrivate ? 'mkdir -pm 755 "$1"; touch -d @0 "$2"' : 'rm "$2"';

  // Backdate the file and its directory, because the next bootstrap would restart a member whose configuration is newer than
  // its start.
  const script = `${change}; touch -d @0 "$1"; sync -d "$1"`;

  const what = `${isPrivate ? "do not encrypt" : "encrypt"} the traffic of synchronous volumes`;
  return [task(what, () => runShell(connection, script, [configuration, privateNetworkFile]))];
}

/** Runs features/sync-volumes/scripts/engine.sh, which need not be installed on the machine, and returns its output. */
export const runVolumeScript = ({ connection }: TargetMachine, ...words: string[]): Promise<string> =>
  runShell(connection, 'exec "$@"', ["bash", "-c", engineFile().text, engineFile().path, ...words]);

export const surveyVolumes = (run: Run, target: TargetMachine): Promise<string> =>
  runVolumeScript(target, "survey", ...(mayLoadModules(run) ? [] : ["--no-load"]));

type Candidate = TargetMachine & { readonly firewall: Firewall };

async function checkMachine(run: Run, target: TargetMachine): Promise<Candidate | undefined> {
  const { machine, connection } = target;
  const lookup = await runAsRoot(connection, [
    "sh",
    "-c",
    "PATH=$PATH:/usr/sbin:/sbin; command -v drbdsetup",
  ]);
  if (lookup.exitCode !== 0 && !listedPackages(run.file, machine).includes("drbd-utils")) {
    return undefined;
  }

  const isPrivate = run.file.private_network === true;
  const firewall = await readFirewall(connection);

  const lacking = hasPendingChanges(run, machine) ? [] : judgeSurvey(await surveyVolumes(run, target));
  for (const problem of [...lacking, ...(isPrivate ? [] : judgeTunnels(firewall))]) {
    run.report.warn(machine.name, problem);
  }

  return { ...target, firewall };
}

export function judgeSurvey(output: string): MachineProblem[] {
  const { missing, warnings, freeBytes, copies } = parseSurvey("", output);
  const space = {
    message: `/var/lib has ${formatSize(freeBytes)} free, but a synchronous volume takes ${formatSize(DEFAULT_VOLUME_BYTES)} by default`,
    hint: `free some space, or mount another disk at ${copiesDirectory}`,
  };

  return [
    ...missing.map(({ what, remedy }) => ({ message: `DataStandby=sync needs ${what}: ${remedy}` })),
    ...warnings.map((message) => ({ message })),
    ...(copies.length === 0 && freeBytes < DEFAULT_VOLUME_BYTES ? [space] : []),
  ];
}

/** No tunnel exists before the first volume, so this relies on the firewall's rules instead of a test. */
function judgeTunnels(firewall: Firewall): MachineProblem[] {
  if (firewall.kind === undefined || firewall.hasTunnelRule) return [];

  return [
    {
      message: `${firewall.kind} has no rule for the WireGuard interfaces of DataStandby=sync`,
      hint: howToRun(firewall),
      commands: commandsToTrust(firewall, `${INTERFACE_PREFIX}+`),
    },
  ];
}

async function checkPorts(run: Run, targets: readonly Candidate[]): Promise<void> {
  if (targets.length < 2) return;

  run.progress("testing the ports of synchronous volumes");
  const protocol = run.file.private_network ? "tcp" : "udp";
  const untested = "the ports of synchronous volumes were not tested";

  // UDP needs no listener: `connectFrom` takes the refusal of a datagram as proof that it has arrived.
  const listeners = await forEachMachine(run, protocol === "tcp" ? targets : [], async (target) => ({
    ...target,
    listener: await orWarn(run, target, untested, listenOn(target.connection, [`${ports.port}`])),
  }));

  const attempts = await forEachMachine(run, targets, async (target) => {
    const paths = targets
      .filter((other) => other !== target)
      .map(
        ({ machine: to }): Path => ({
          from: target.machine,
          to,
          service: "DataStandby=sync",
          protocol,
          host: to.address,
          ...ports,
        }),
      );

    return (await orWarn(run, target, untested, connectFrom(target.connection, paths))) ?? [];
  });

  await forEachMachine(
    run,
    listeners,
    async (target) =>
      target.listener && orWarn(run, target, "cannot end the test of its ports", target.listener.close()),
  );

  for (const { machine, firewall } of targets) {
    const blocked = blockedPathsTo(machine, attempts.flat());
    if (blocked.length > 0) {
      run.report.warn(machine.name, judgeBlocked(blocked, firewall));
    }
  }
}

function blockedPathsTo(machine: TargetMachine["machine"], attempts: readonly [Path, Attempt][]): Blocked[] {
  return attempts.flatMap(([path, attempt]) => {
    if (path.to !== machine || attempt.error === undefined) {
      return [];
    }

    const source = attempt.source ?? path.from?.address ?? "";
    return [{ ...path, error: attempt.error, source, destination: path.host }];
  });
}
