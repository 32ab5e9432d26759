import { configuration } from "./member-files.ts";
import { forEachMachine, type Run, withoutFailed } from "./run.ts";
import { runStep } from "./run-steps.ts";
import type { Site } from "./survey.ts";

// Prepares the machines for synchronous volumes.

const privateNetworkFile = `${configuration}/private-network`;

export async function prepareSyncVolumes(run: Run, sites: readonly Site[]): Promise<void> {
  await forEachMachine(run, withoutFailed(run, sites), (site) => declareNetwork(run, site));
}

async function declareNetwork(
  { file, isDry, report }: Run,
  { machine, connection, survey }: Site,
): Promise<void> {
  const isPrivate = file.private_network === true;
  if (survey.hashes.has(privateNetworkFile) === isPrivate) return;
  const change = isPrivate ? 'mkdir -pm 755 "$1"; touch -d @0 "$2"' : 'rm "$2"';
  // The next bootstrap would restart a member whose configuration is newer than its start.
  const script = `${change}; touch -d @0 "$1"; sync "$1"`;
  if (!isDry) await runStep(connection, script, [configuration, privateNetworkFile]);
  report.changed(
    machine.name,
    `${isPrivate ? "do not encrypt" : "encrypt"} the traffic of synchronous volumes`,
  );
}
