// `just oracle-compose` plays generated projects with Docker Compose and with Flotilla. It fails if they differ in a way
// that the manual does not list, or if Flotilla's reports disagree with the machines.
import { argumentReaders, parseCommandLine } from "../../command-line.ts";
import { openContainerRig, podmanPackages } from "../../rig/podman.ts";
import type { Rig } from "../../rig/rig.ts";
import { describeReport, describeScore, hasFailed } from "../report.ts";
import { dockerPackages, openDocker } from "./docker.ts";
import { openFlotilla } from "./flotilla.ts";
import { comparePlays } from "./judge.ts";
import { describeDifferences, findConnections } from "./networks.ts";
import { play, type Side } from "./play.ts";
import { generateProject, type Project } from "./projects.ts";
import { readPlay } from "./recording.ts";

const usage = `usage: just oracle-compose [OPTION]... [SEED | FIRST-LAST | networks]...

Compares Flotilla with Docker Compose, with a generated project for each seed (default 1-100, or 1-20 on three machines).
"networks", which is also a default on one machine, compares who can connect to whom in two fixed projects.

  --machines N      1 (default) adds a reboot; 3 adds a move, a drain and a power cut
  --commit COMMIT   play this commit instead of the working tree
  --save DIRECTORY  where to record both sides (default .test-results/oracle-compose)
  --reuse SIDE      do not play what is recorded for this side, compose or flotilla; may be repeated
  --verbose         print every step of every project`;

/** Docker's default address pools have room for 31 networks. */
const BATCH_SIZES = { 1: 25, 3: 10 };

const { values, positionals } = parseCommandLine(usage, {
  allowPositionals: true,
  options: {
    machines: { type: "string", default: "1" },
    commit: { type: "string" },
    save: { type: "string", default: ".test-results/oracle-compose" },
    reuse: { type: "string", multiple: true, default: [] },
    verbose: { type: "boolean", default: false },
  },
});

const { refuse, seedsOf, resolveCommit } = argumentReaders(usage);

if (!["1", "3"].includes(values.machines)) {
  refuse(`--machines must be 1 or 3, not "${values.machines}"`);
}

if (values.reuse.some((side) => side !== "compose" && side !== "flotilla")) {
  refuse("--reuse needs compose or flotilla");
}

const machines = values.machines === "1" ? 1 : 3;
const commit = values.commit === undefined ? undefined : resolveCommit(values.commit);
const asked = positionals.length > 0 ? positionals : machines === 1 ? ["1-100", "networks"] : ["1-20"];
const ranges = asked.filter((word) => word !== "networks");
const projects = [...new Set(ranges.flatMap(seedsOf))].map((seed) => generateProject(seed, machines));

const directories = {
  compose: `${values.save}/${machines}/compose`,
  flotilla: `${values.save}/${machines}/${commit?.slice(0, 8) ?? "working-tree"}`,
};

type SideName = keyof typeof directories;

const projectsToPlay = (side: SideName): Project[] =>
  projects.filter((project) => !(values.reuse.includes(side) && readPlay(directories[side], project)));

const openMachines = (count: number): Promise<Rig> =>
  openContainerRig(
    {
      name: `oracle-${process.pid}`,
      machines: count,
      profile: [],
      packages: [...podmanPackages, ...dockerPackages, "busybox-static"],
      say: console.log,
    },
    ["/var/lib/containers", "/var/lib/docker"],
  );

/** Flotilla has the first machines of the rig, and Docker the rest. Each has its own part of the storage. */
function openSide(rig: Rig, side: SideName, clusterSize: number): Promise<Side> {
  const { directory, mountPoint } = rig.storage;
  const storage = { ...rig.storage, directory: `${directory}/${side}`, mountPoint: `${mountPoint}/${side}` };

  return side === "flotilla"
    ? openFlotilla({ ...rig, machines: rig.machines.slice(0, clusterSize), storage }, commit)
    : openDocker({ ...rig, machines: rig.machines.slice(clusterSize), storage });
}

/** Both sides play at the same time. */
async function playBatch(batches: Readonly<Record<SideName, readonly Project[]>>): Promise<void> {
  const clusterSize = batches.flotilla.length > 0 ? machines : 0;
  const rig = await openMachines(clusterSize + (batches.compose.length > 0 ? 1 : 0));

  const playSide = async (side: SideName): Promise<void> => {
    if (batches[side].length === 0) {
      return;
    }

    console.log(`Playing ${batches[side].length} projects, into ${directories[side]}.`);
    await play(await openSide(rig, side, clusterSize), batches[side], directories[side]);
  };

  await Promise.all([playSide("flotilla"), playSide("compose")]);
  await rig.down();
}

/** Returns whether the same connections succeed on both sides. */
async function compareNetworks(): Promise<boolean> {
  const rig = await openMachines(2);
  const [compose, flotilla] = await Promise.all([
    openSide(rig, "compose", 1).then((side) => findConnections(side, "docker")),
    openSide(rig, "flotilla", 1).then((side) => findConnections(side, "podman")),
  ]);
  await rig.down();

  const differences = describeDifferences(compose, flotilla);
  for (const line of [...(values.verbose ? compose : []), ...differences]) console.log(line);
  console.log(
    `Networks: ${compose.length} connections succeed with Compose; ${differences.length} differences.`,
  );
  return compose.length > 0 && differences.length === 0;
}

const areNetworksAlike = !asked.includes("networks") || (await compareNetworks());

const [forCompose, forFlotilla] = [projectsToPlay("compose"), projectsToPlay("flotilla")];

while (forCompose.length + forFlotilla.length > 0) {
  const size = BATCH_SIZES[machines];
  await playBatch({ compose: forCompose.splice(0, size), flotilla: forFlotilla.splice(0, size) });
}

const reports = projects.map((project) =>
  comparePlays(readPlay(directories.compose, project)!, readPlay(directories.flotilla, project)!),
);

for (const report of reports.filter((each) => values.verbose || hasFailed(each))) {
  console.log(`\n${describeReport(report, values.verbose)}\n`);
}

if (reports.length > 0) console.log(describeScore(reports));
process.exit(reports.some(hasFailed) || !areNetworksAlike ? 1 : 0);
