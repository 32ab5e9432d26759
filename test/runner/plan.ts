import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { releases } from "../released/release.ts";
import {
  ciRigFiles,
  clientPaths,
  costlyFiles,
  linuxClientFiles,
  longFiles,
  sharingFiles,
  slowFiles,
  solitaryFiles,
  timedFiles,
  uncompiledFiles,
} from "../tiers.ts";
import { filesBelow } from "./compile.ts";
import { compiledArguments } from "./compiled.ts";
import type { Job } from "./job.ts";
import { uncheckedScripts } from "./unchecked-scripts.ts";

/** Jobs that may run side by side. A stage begins when the stage before it has ended. */
export interface Stage {
  readonly atOnce: number;
  readonly jobs: readonly Job[];
  /** These run one after another beside the jobs. */
  readonly background?: readonly Job[];
}

export interface Tier {
  readonly budgetMinutes?: number;
  /** Runs before any selection of the tier's jobs. It installs what they need, so they must not skip tests. */
  readonly setup?: Job;
  stages(): Stage[];
}

export const jobsOf = (stages: readonly Stage[]): Job[] =>
  stages.flatMap(({ jobs, background = [] }) => [...jobs, ...background]);

const CORES = availableParallelism();
const RIGS_AT_ONCE = Math.min(CORES, 2);

const isRigFile = (file: string): boolean => file.startsWith("test/e2e/");
const testFiles = filesBelow("test", ".test.ts");
const ciFiles = [...longFiles, ...costlyFiles, ...slowFiles, ...timedFiles, ...ciRigFiles, ...sharingFiles];
const otherFiles = testFiles.filter((file) => !ciFiles.includes(file));

export const filesOf = {
  plain: otherFiles.filter((file) => !isRigFile(file)),
  ci: ciFiles,
  all: otherFiles.filter(isRigFile),
};

const hostedFiles = [...longFiles, ...costlyFiles, ...filesOf.plain];

const scripts = ["docs/examples", "src", "test"]
  .flatMap((folder) => filesBelow(folder, ".sh"))
  .filter((file) => !uncheckedScripts.includes(file));

function fileJob(file: string, isCompiled = false): Job {
  const isSeeded = readFileSync(file, "utf8").includes("fast-check");
  const options = [
    ...(isSeeded ? ["--seed"] : []),
    ...(longFiles.includes(file) ? [] : ["--late-optimizer"]),
  ];

  const argv: Job["argv"] = isCompiled
    ? [process.execPath, ...compiledArguments(file, options)]
    : [process.execPath, ...(isSeeded ? ["--import", "./test/runner/seed.mjs"] : []), file];
  return { name: file, argv, kind: "tests", needsMachines: isRigFile(file), isCompiled };
}

const plainJob = (file: string): Job => fileJob(file, !uncompiledFiles.includes(file));

const tool = (name: string, ...argv: Job["argv"]): Job => ({
  name,
  argv,
  kind: "program",
  needsMachines: false,
});

const program = (command: string): Job => tool(command, process.execPath, ...command.split(" "));
const onMachines = (command: string): Job => ({ ...program(command), needsMachines: true });

const withProfile = (profile: string, job: Job): Job => ({
  ...job,
  name: `${job.name} (${profile})`,
  argv: ["env", `FLOTILLA_RIG_PROFILE=${profile}`, ...job.argv],
});

const onRelease = (release: string, job: Job): Job => ({
  ...job,
  name: `${job.name} (${release})`,
  argv: ["env", `FLOTILLA_RIG_RELEASES=${release}`, ...job.argv],
});

const inTurn = (...jobs: Job[]): Stage => ({ atOnce: 1, jobs });

/** This halves tsc's processor time: its threads each work out the same types, and Go collects garbage often. */
const TSC = ["env", "GOGC=400", "node_modules/.bin/tsc", "--noEmit", "--singleThreaded"] as const;

const checks: readonly Job[] = [
  tool("lint", "node_modules/.bin/biome", "check", "."),
  tool("types", ...TSC),
  // Features add fields to the core's types. Without them, any use of such a field in the core is an error.
  tool("types of the core alone", ...TSC, "-p", "src/core"),
  tool("types of the web UI", ...TSC, "-p", "src/page"),
];

const compiledStage = (files: readonly string[], before: readonly Job[] = []): Stage => ({
  // Many files spend their time waiting.
  atOnce: CORES + 1,
  jobs: [...before, ...files.map(plainJob)],
});

const setup = program("test/runner/setup.ts");

/** They have a handler, a target, a request to fleet's API, a failed service and a unit of the machine's own. */
const sampleGraphs = "1 2 6 7 27";

/** In one, Podman stops a server. The other reboots while a dependency is stopped. */
const sampleProjects = "8 11";

const shortWalk =
  "--seed 1 --setup redis-btrfs-both --play move wanted-unit destroy rejected-unit restore power-cut";

function fileStages(
  files: readonly string[],
  moreRigs: readonly Job[] = [],
  background: readonly Job[] = [],
): Stage[] {
  const jobs = files.map((file) => fileJob(file));
  const isSolitary = ({ name }: Job): boolean => solitaryFiles.includes(name);
  return [
    { atOnce: CORES, jobs: jobs.filter((job) => !job.needsMachines) },
    {
      atOnce: RIGS_AT_ONCE,
      background: background.map((job) => ({ ...job, isLowPriority: true })),
      jobs: [...moreRigs, ...jobs.filter((job) => job.needsMachines && !isSolitary(job))],
    },
    inTurn(...jobs.filter(isSolitary)),
  ];
}

export const stagesMatching = (filters: readonly string[]): Stage[] =>
  fileStages(testFiles.filter((file) => filters.some((filter) => file.includes(filter))));

export const tiers: Readonly<Record<string, Tier>> = {
  client: {
    stages: () =>
      fileStages(
        hostedFiles.filter(
          (file) => clientPaths.some((path) => file.startsWith(path)) && !linuxClientFiles.includes(file),
        ),
      ),
  },
  plain: { budgetMinutes: 5, stages: () => [compiledStage(filesOf.plain, checks)] },
  hosted: { stages: () => [compiledStage(hostedFiles, checks)] },
  ci: {
    budgetMinutes: 45,
    setup,
    stages: () => [
      compiledStage(
        costlyFiles,
        timedFiles.map((file) => fileJob(file)),
      ),
      // Beside another rig, the oracle's own systemctl can time out.
      inTurn(onMachines("test/tools/demo/demo.ts"), onMachines("test/tools/oracle/main.ts --sample")),
      ...fileStages(
        ciRigFiles,
        [
          { ...onMachines(`test/e2e/fixtures/shared-cluster.ts ${sharingFiles.join(" ")}`), kind: "tests" },
          onMachines("test/tools/conformance/main.ts"),
          onMachines(`test/tools/oracle/releases/main.ts ${sampleGraphs}`),
          onMachines(`test/tools/oracle/compose/main.ts ${sampleProjects}`),
          onMachines(`test/tools/soak/main.ts ${shortWalk}`),
          onMachines("test/tools/story/main.ts redis-nfs"),
        ],
        // Rigs mostly wait, which leaves time for the jobs that need no machines.
        [
          ...slowFiles.map((file) => fileJob(file)),
          tool("shellcheck", "shellcheck", ".ci/run", ...scripts),
          ...longFiles.map(plainJob),
        ],
      ),
    ],
  },
  all: {
    setup,
    stages: () => [
      ...fileStages(filesOf.all),
      inTurn(
        { ...onMachines(`test/e2e/cluster/upgrade-init.test.ts ${releases.at(-2)?.version}`), kind: "tests" },
        onMachines("test/tools/demo/demo.ts --leader"),
        onMachines(
          "test/tools/story/main.ts mariadb-gluster redis-sentinel mariadb-volume redis-backup postgresql-volume postgresql-replicas",
        ),
        onMachines("test/tools/story/main.ts redis-nfs --uml"),
        onMachines("test/tools/story/main.ts drbd"),
        onMachines("test/tools/story/main.ts miniflux-releases"),
        onMachines("test/tools/story/main.ts wordpress-compose"),
        onMachines("test/tools/story/main.ts public-site"),
        onMachines("test/tools/story/main.ts public-site-mesh"),
        onMachines("test/tools/story/main.ts mariadb-sync"),
        ...["1 --to 20", "21 --to 40", "41"].map((steps) =>
          onMachines(`test/tools/sync-faults/main.ts --from ${steps}`),
        ),
        onMachines("test/tools/bench/main.ts dataset-sync --runs 1"),
        withProfile("hardened", onMachines("test/tools/demo/demo.ts")),
        withProfile("hardened", fileJob("test/e2e/docs/tutorial.test.ts")),
        withProfile("hardened", onMachines("test/tools/story/main.ts miniflux-releases")),
        withProfile("hardened ipv6", onMachines("test/tools/demo/demo.ts")),
        withProfile("mesh", fileJob("test/e2e/power/console.test.ts")),
        withProfile("mesh", fileJob("test/e2e/power/moving-house.test.ts")),
        withProfile("cloud", fileJob("test/e2e/docs/tutorial.test.ts")),
        withProfile("cloud", onMachines("test/tools/story/main.ts wordpress-compose")),
        onRelease("bookworm", onMachines("test/tools/oracle/main.ts")),
        onRelease("trixie", onMachines("test/tools/oracle/main.ts")),
        onMachines("test/tools/oracle/releases/main.ts"),
        onMachines("test/tools/oracle/compose/main.ts 1-12"),
        onMachines("test/tools/oracle/compose/main.ts --machines 3 1-5"),
        onMachines("test/tools/life/main.ts 1-16"),
        onMachines("test/tools/attacks/attacks.ts"),
        onMachines("test/tools/chaos/main.ts --rounds 20"),
        program("test/tools/model/main.ts"),
        program("test/tools/model/main.ts replicas --epochs 4"),
        program("test/tools/sim/main.ts --mutants"),
        program("test/tools/sim/main.ts --scenes --minutes 10"),
        program("--expose-gc test/tools/fuzz/main.ts"),
      ),
    ],
  },
};
