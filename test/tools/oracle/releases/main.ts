// `just oracle-releases` plays generated deployments twice: with the latest release, and with an upgrade from it to
// the working tree. It fails if they differ in a way that changes.ts does not list.
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { isDeepStrictEqual } from "node:util";
import { latest } from "../../../released/release.ts";
import { argumentReaders, parseCommandLine } from "../../command-line.ts";
import { buildCommit, checkout } from "../../rig/release.ts";
import { describeReport, describeScore, hasFailed } from "../report.ts";
import { breaks, FIRST_BREAK_SEED } from "./breaks.ts";
import { changes } from "./changes.ts";
import { type Deployment, generateDeployment } from "./graphs.ts";
import { comparePlays } from "./judge.ts";
import { play } from "./play.ts";
import { type Play, type Recording, readRecording, saveRecording } from "./recording.ts";

const DEFAULT_SEEDS = ["1-48", `${FIRST_BREAK_SEED}-${FIRST_BREAK_SEED + Object.keys(breaks).length - 1}`];

const usage = `usage: just oracle-releases [OPTION]... [SEED | FIRST-LAST]...

Compares the latest release, ${latest.commit}, with the working tree on three machines, with a generated graph for each seed
(default ${DEFAULT_SEEDS.join(" ")}). The candidate takes over from the reference after the second step.
A RECORDING is a file (*.json) that an earlier run has saved.

  --reference RECORDING         instead of playing the release again
  --candidate COMMIT|RECORDING  instead of the working tree; the release's own commit shows what depends on timing
  --save DIRECTORY              where to save reference.json and candidate.json (default .test-results/oracle)
  --verbose                     print every step of every graph`;

const BATCH_SIZE = 56;

const { values, positionals } = parseCommandLine(usage, {
  allowPositionals: true,
  options: {
    reference: { type: "string" },
    candidate: { type: "string" },
    save: { type: "string", default: ".test-results/oracle" },
    verbose: { type: "boolean", default: false },
  },
});

const { refuse, seedsOf, resolveCommit } = argumentReaders(usage);

function selectPlays(file: string, deployments: readonly Deployment[]): Recording {
  const { plays, ...releases } = existsSync(file) ? readRecording(file) : refuse(`${file} does not exist`);

  const selected = deployments.map(
    (wanted) =>
      plays.find(({ deployment }) => isDeepStrictEqual(deployment, wanted)) ??
      refuse(
        `${file} lacks ${wanted.name} as it is generated now; name other seeds, or play the release again`,
      ),
  );

  return { ...releases, plays: selected };
}

const builds = mkdtempSync(`${tmpdir()}/oracle-releases-`);
process.on("exit", () => rmSync(builds, { recursive: true }));

function buildOf(commit: string | undefined): string {
  if (commit === undefined) {
    return checkout;
  }

  const directory = `${builds}/${commit}`;
  return existsSync(directory) ? directory : buildCommit(commit, directory);
}

/** A recording, or the commit to play. */
type Side = Pick<Recording, "commit"> & Partial<Recording>;

function parseSide(release: string | undefined, deployments: readonly Deployment[]): Side {
  if (release?.endsWith(".json")) {
    return selectPlays(release, deployments);
  }

  return { commit: release === undefined ? undefined : resolveCommit(release) };
}

async function record(name: string, from: string, { commit }: Side): Promise<Play[]> {
  const file = `${values.save}/${name}.json`;
  const plays: Play[] = [];

  while (plays.length < deployments.length) {
    const batch = deployments.slice(plays.length, plays.length + BATCH_SIZE);
    console.log(`Playing ${batch.length} graphs with ${commit ?? "the working tree"}, into ${file}.`);

    plays.push(...(await play(buildOf(from), buildOf(commit), batch)));
    saveRecording(file, { from, commit, plays });
  }

  return plays;
}

const deployments = (positionals.length > 0 ? positionals : DEFAULT_SEEDS)
  .flatMap(seedsOf)
  .map(generateDeployment);

// Both arguments are checked first, so that no machine boots in vain.
const from = resolveCommit(latest.commit);
const reference: Side = values.reference ? selectPlays(values.reference, deployments) : { commit: from };
const candidate = parseSide(values.candidate, deployments);
if (reference.commit !== from) refuse(`${values.reference} is not a recording of ${latest.commit}`);

for (const side of [reference, candidate]) {
  if (side.from !== undefined && side.from !== from) {
    refuse(`a recording begins with ${side.from}, but the reference is ${from}`);
  }
}

const referencePlays = reference.plays ?? (await record("reference", from, reference));
const candidatePlays = candidate.plays ?? (await record("candidate", from, candidate));

const reports = referencePlays.map((each, index) => comparePlays(changes, each, candidatePlays[index]!));

for (const report of reports.filter((each) => values.verbose || hasFailed(each))) {
  console.log(`\n${describeReport(report, values.verbose)}\n`);
}

console.log(describeScore(reports));
process.exit(reports.some(hasFailed) ? 1 : 0);
