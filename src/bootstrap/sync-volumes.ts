// Prepares the machines for synchronous volumes. Only those with drbd-utils are checked, and every finding is a warning, because
// that package has other uses.

import { runAsRoot } from "../core/machine/ssh/exec.ts";
import { formatSize } from "../core/unit/values.ts";
import { DEFAULT_VOLUME_BYTES } from "../features/datasets/options/data.ts";
import { FIRST_PORT, VOLUMES_MAX } from "../features/sync-volumes/decisions/ports.ts";
import { copiesDirectory, engineFile, parseSurvey } from "../features/sync-volumes/scripts.ts";
import { commandsToTrust, type Firewall, howToRun } from "./firewall.ts";
import { configuration } from "./member-files.ts";
import {
  type Attempt,
  type Blocked,
  connectFrom,
  judgeBlocked,
  listenOn,
  orWarn,
  type Path,
  readFirewall,
} from "./network.ts";
import { forEachMachine, type Run, withoutFailed } from "./run.ts";
import { runStep } from "./run-steps.ts";
import type { Site } from "./survey.ts";
import type { MachineProblem } from "./verdict.ts";

const privateNetworkFile = `${configuration}/private-network`;

/** Volumes take their ports from the start of the range, so the test uses its end. */
const ports = { firstPort: FIRST_PORT, port: FIRST_PORT + VOLUMES_MAX - 1 };
const INTERFACE_PREFIX = "flsync";

export async function prepareSyncVolumes(run: Run, sites: readonly Site[]): Promise<void> {
  const able = withoutFailed(run, sites).filter(({ machine }) => !machine.isWitness);
  await forEachMachine(run, able, (site) => declareNetwork(run, site));

  const found = await forEachMachine(run, able, (site) =>
    orWarn(run, site, "cannot check what DataStandby=sync needs", checkMachine(run, site)),
  );

  // In a dry run, a machine may not have its address in the WireGuard mesh yet, so its ports cannot be tested.
  await checkPorts(
    run,
    found.filter((site) => site !== undefined).filter(({ isMeshPending }) => !isMeshPending),
  );
}

/** Creates or removes the marker file of `private_network`. Where it exists, synchronous volumes do not encrypt their traffic. */
async function declareNetwork(
  { file, isDry, report }: Run,
  { machine, connection, survey }: Site,
): Promise<void> {
  const isPrivate = file.private_network === true;
  if (survey.hashes.has(privateNetworkFile) === isPrivate) return;

  const change = isPrivate ? 'mkdir -pm 755 "$1"; touch -d @0 "$2"' : 'rm "$2"';

  // Backdate the file and its directory, because the next bootstrap would restart a member whose configuration is newer than
  // its start.
  const script = `${change}; touch -d @0 "$1"; sync -d "$1"`;
  if (!isDry) await runStep(connection, script, [configuration, privateNetworkFile]);

  report.changed(
    machine.name,
    `${isPrivate ? "do not encrypt" : "encrypt"} the traffic of synchronous volumes`,
  );
}

/** Runs features/sync-volumes/scripts/engine.sh, which need not be installed on the machine, and returns its output. */
export const runVolumeScript = ({ connection }: Site, ...words: string[]): Promise<string> =>
  runStep(connection, 'exec "$@"', ["bash", "-c", engineFile().text, engineFile().path, ...words]);

type Candidate = Site & { readonly firewall: Firewall };

async function checkMachine(run: Run, site: Site): Promise<Candidate | undefined> {
  const { machine, connection } = site;
  const lookup = await runAsRoot(connection, [
    "sh",
    "-c",
    "PATH=$PATH:/usr/sbin:/sbin; command -v drbdsetup",
  ]);
  if (lookup.exitCode !== 0 && ![...run.file.packages, ...machine.packages].includes("drbd-utils")) {
    return undefined;
  }

  const isPrivate = run.file.private_network === true;
  const firewall = await readFirewall(connection);

  // A dry run would report what its own changes are going to correct.
  const isPending = run.isDry && run.report.changes.some(({ about }) => about === machine.name);
  const lacking = isPending ? [] : judgeSurvey(await runVolumeScript(site, "survey"));
  for (const problem of [...lacking, ...(isPrivate ? [] : judgeTunnels(firewall))]) {
    run.report.warn(machine.name, problem);
  }

  return { ...site, firewall };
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

async function checkPorts(run: Run, sites: readonly Candidate[]): Promise<void> {
  if (sites.length < 2) return;

  run.progress("testing the ports of synchronous volumes");
  const protocol = run.file.private_network ? "tcp" : "udp";
  const untested = "the ports of synchronous volumes were not tested";

  // UDP needs no listener: `connectFrom` takes the refusal of a datagram as proof that it has arrived.
  const listeners = await forEachMachine(run, protocol === "tcp" ? sites : [], async (site) => ({
    ...site,
    listener: await orWarn(run, site, untested, listenOn(site.connection, [`${ports.port}`])),
  }));

  const attempts = await forEachMachine(run, sites, async (site) => {
    const paths = sites
      .filter((other) => other !== site)
      .map(
        ({ machine: to }): Path => ({
          from: site.machine,
          to,
          service: "DataStandby=sync",
          protocol,
          host: to.address,
          ...ports,
        }),
      );

    return (await orWarn(run, site, untested, connectFrom(site.connection, paths))) ?? [];
  });

  await forEachMachine(
    run,
    listeners,
    async (site) =>
      site.listener && orWarn(run, site, "cannot end the test of its ports", site.listener.close()),
  );

  for (const { machine, firewall } of sites) {
    const blocked = blockedPathsTo(machine, attempts.flat());
    if (blocked.length > 0) {
      run.report.warn(machine.name, judgeBlocked(blocked, firewall));
    }
  }
}

function blockedPathsTo(machine: Site["machine"], attempts: readonly [Path, Attempt][]): Blocked[] {
  return attempts.flatMap(([path, attempt]) => {
    if (path.to !== machine || attempt.error === undefined) {
      return [];
    }

    const source = attempt.source ?? path.from?.address ?? "";
    return [{ ...path, error: attempt.error, source, destination: path.host }];
  });
}
