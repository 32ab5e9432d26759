// `just oracle-releases` plays generated deployments with two releases, one after the other, and fails if they differ in a
// way that changes.ts does not list.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { latest } from "../../../released/release.ts";
import { parseCommandLine } from "../../command-line.ts";
import { describeReport, describeScore, hasFailed } from "../report.ts";
import { changesSince } from "./changes.ts";
import { type Deployment, generateDeployment } from "./graphs.ts";
import { comparePlays } from "./judge.ts";
import { play } from "./play.ts";
import { type Play, type Recording, readRecording, saveRecording } from "./recording.ts";

const usage = `usage: just oracle-releases [OPTION]... [SEED | FIRST-LAST]...

Compares two releases on three machines, with a generated graph for each seed (default 1-100).
A RELEASE is a commit, or a recording (*.json) that an earlier run has saved.

  --reference RELEASE  default: the latest release, ${latest.commit}
  --candidate RELEASE  default: the working tree
  --save DIRECTORY     where to save reference.json and candidate.json (default .test-results/oracle)
  --verbose            print every step of every graph`;

const BATCH_SIZE = 50;

const { values, positionals } = parseCommandLine(usage, {
  allowPositionals: true,
  options: {
    reference: { type: "string", default: latest.commit },
    candidate: { type: "string" },
    save: { type: "string", default: ".test-results/oracle" },
    verbose: { type: "boolean", default: false },
  },
});

function refuse(message: string): never {
  console.error(`${message}\n${usage}`);
  process.exit(2);
}

function seedsOf(range: string): number[] {
  const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(range) ?? [];
  const length = Number(last) - Number(first) + 1;

  return length > 0
    ? Array.from({ length }, (_, index) => Number(first) + index)
    : refuse(`"${range}" is neither a seed nor a range of seeds`);
}

function resolveCommit(name: string): string {
  const { status, stdout } = spawnSync("git", ["rev-parse", "--verify", `${name}^{commit}`], {
    encoding: "utf8",
  });
  return status === 0 ? stdout.trim() : refuse(`the git history lacks commit ${name}`);
}

function selectPlays(file: string, deployments: readonly Deployment[]): Recording {
  const { commit, plays } = existsSync(file) ? readRecording(file) : refuse(`${file} does not exist`);

  const selected = deployments.map(
    (wanted) =>
      plays.find(({ deployment }) => isDeepStrictEqual(deployment, wanted)) ??
      refuse(
        `${file} lacks ${wanted.name} as it is generated now; name other seeds, or play the release again`,
      ),
  );

  return { commit, plays: selected };
}

/** Checks one side's argument, so that no machine boots in vain. The function that it returns gets the recording. */
function prepare(
  side: "reference" | "candidate",
  deployments: readonly Deployment[],
): () => Promise<Recording> {
  const release = values[side];
  if (release?.endsWith(".json")) {
    const recording = selectPlays(release, deployments);
    return async () => recording;
  }

  const commit = release === undefined ? undefined : resolveCommit(release);
  const file = `${values.save}/${side}.json`;

  return async () => {
    const plays: Play[] = [];

    while (plays.length < deployments.length) {
      const batch = deployments.slice(plays.length, plays.length + BATCH_SIZE);
      console.log(`Playing ${batch.length} graphs with ${release ?? "the working tree"}, into ${file}.`);

      plays.push(...(await play(commit, batch)));
      saveRecording(file, { commit, plays });
    }

    return { commit, plays };
  };
}

const deployments = (positionals.length > 0 ? positionals : ["1-100"])
  .flatMap(seedsOf)
  .map(generateDeployment);
const getReference = prepare("reference", deployments);
const getCandidate = prepare("candidate", deployments);

const reference = await getReference();
const candidate = await getCandidate();

// A release that is compared with itself shows what depends on timing.
const changes = reference.commit === candidate.commit ? [] : changesSince(reference.commit);
const reports = reference.plays.map((each, index) => comparePlays(changes, each, candidate.plays[index]!));

for (const report of reports.filter((each) => values.verbose || hasFailed(each))) {
  console.log(`\n${describeReport(report, values.verbose)}\n`);
}

console.log(describeScore(reports));
process.exit(reports.some(hasFailed) ? 1 : 0);
