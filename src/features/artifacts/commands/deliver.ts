// Before the client submits a unit with an artifact, the machines must have that file. This file asks the leader which
// files are missing, finds or downloads them on this host, uploads them, and waits until they have been copied.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { AnswerOf, BodyOf } from "../../../api/client/client.ts";
import { unitsInParts } from "../../../api/contract/parts.ts";
import { follow } from "../../../cli/follow.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { logProgress, showProgress, tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { type Candidate, submissionOf } from "../../../cli/units/resolve.ts";
import { FlotillaError } from "../../../util/error.ts";
import { type Artifact, artifactOf, type Bundle, bundlesOf, exportedPathOf, filesOf } from "../options.ts";
import { expectRunnable } from "./check.ts";
import { checksumOf, expectChecksum } from "./checksum.ts";
import { describeUrl, download } from "./download.ts";
import { openArtifact, upload } from "./upload.ts";

const PAUSE_MS = 50;

declare module "../../../cli/units/local-unit.ts" {
  interface LocalUnit {
    /** The path of a file of the unit's bundle on this host. The default is the place where `export` writes it. */
    readonly findBundleFile?: (hash: string) => Promise<string>;
  }
}

interface Shipped {
  readonly candidate: Candidate;
  readonly artifact: Artifact;
  /** The unit file. */
  readonly source: string;
}

const shippedOf = (candidates: readonly Candidate[]): Shipped[] =>
  candidates.flatMap((candidate) => {
    const artifact = artifactOf(candidate.local?.unit);
    return artifact && candidate.local ? { candidate, artifact, source: candidate.local.source } : [];
  });

/** Copies the artifacts of these units to every machine that may run them. Changes nothing else. */
export async function deliverArtifacts(session: Session, candidates: readonly Candidate[]): Promise<void> {
  const shipped = shippedOf(candidates);
  const bundles = candidates.flatMap((candidate) =>
    bundlesOf(candidate.local?.unit).map((bundle) => ({ candidate, bundle })),
  );

  const units = [...new Set([...shipped, ...bundles].map(({ candidate }) => candidate))].map(submissionOf);
  if (units.length === 0) return;

  /** The bytes that have been uploaded for each bundle that is not reported yet. */
  const sent = new Map<Bundle, number>();
  await follow(session.clock, { pauseMs: PAUSE_MS }, async () => {
    const artifacts = await requestDelivery(session, units);
    const open = artifacts.filter(({ uploadTo, pending }) => uploadTo || pending.length > 0);
    for (const [bundle, bytes] of sent) {
      if (open.some(({ hash }) => filesOf(bundle).includes(hash))) continue;
      tellUploaded(bundle.title, bytes, bundle.hash);
      sent.delete(bundle);
    }

    const next = open.find(({ uploadTo }) => uploadTo) ?? open[0];
    const { hash = "", uploadTo, pending = [] } = next ?? {};
    const found = shipped.find(({ artifact }) => artifact.hash === hash);
    const whole = bundles.find(({ bundle }) => filesOf(bundle).includes(hash));
    const title = found?.artifact.name ?? whole?.bundle.title;
    if (title === undefined) return { result: undefined };

    logProgress();
    if (!uploadTo) return { progress: `copying ${title} to ${pending.map(callMachine).join(", ")}` };

    if (found) {
      await withFile(session, found, shipped, async (path) =>
        tellUploaded(title, await upload(session, found.artifact, path, uploadTo), hash),
      );
    } else if (whole) {
      showProgress(`reading ${title}`);
      const part = { name: `a part of ${title}`, hash };
      const bytes = await upload(session, part, await findFile(whole, hash), uploadTo);
      sent.set(whole.bundle, (sent.get(whole.bundle) ?? 0) + bytes);
    }

    return {};
  });
}

function tellUploaded(title: string, bytes: number, hash: string): void {
  const size = bytes < 999_000 ? `${Math.ceil(bytes / 1e3)} kB` : `${(bytes / 1e6).toFixed(1)} MB`;
  tell(`Uploaded ${title} (${size}, sha256:${hash.slice(0, 12)})`);
}

interface Bundled {
  readonly candidate: Candidate;
  readonly bundle: Bundle;
}

async function findFile({ candidate: { name, local }, bundle }: Bundled, hash: string): Promise<string> {
  if (local?.findBundleFile) return local.findBundleFile(hash);

  const path = join(dirname(local?.source ?? ""), exportedPathOf(hash));

  // The path may be a link to any file of this host, which must not be uploaded.
  if ((await checksumOf(path)) === hash) return path;

  throw new FlotillaError(
    "artifact-missing",
    `no reachable machine has all of ${bundle.title}, and ${path} is missing or damaged`,
    { at: name, hint: "nothing was changed; apply the unit's source from a host that has it" },
  );
}

async function requestDelivery({ client }: Session, all: BodyOf<"POST /v1/artifacts">["units"]) {
  const answers: AnswerOf<"POST /v1/artifacts">[] = [];
  for (const units of unitsInParts(all)) {
    answers.push(await client.call("POST /v1/artifacts", { body: { units } }));
  }

  return answers.flatMap(({ artifacts }) => artifacts);
}

/** Refuses what the upload of the artifacts with these hashes would refuse on this host. Changes nothing. */
export async function checkArtifactSources(
  session: Session,
  candidates: readonly Candidate[],
  hashes: readonly string[],
): Promise<void> {
  const shipped = shippedOf(candidates);
  for (const hash of new Set(hashes)) {
    const found = shipped.find(({ artifact }) => artifact.hash === hash);
    if (found) {
      await withFile(session, found, shipped, async (path) =>
        (await openArtifact(found.artifact, path)).close(),
      );
    }
  }
}

/** Calls `use` with the path of the artifact on this host, after downloading it if necessary. */
async function withFile(
  session: Session,
  { artifact, source }: Shipped,
  shipped: readonly Shipped[],
  use: (path: string) => Promise<void>,
): Promise<void> {
  if (!artifact.isUrl) return use(join(dirname(source), artifact.source));

  const directory = mkdtempSync(join(tmpdir(), "flotilla-artifact-"));
  try {
    const path = join(directory, "download");
    showProgress(`downloading ${describeUrl(artifact.source)}`);
    await download(artifact.source, path, session.signal);
    expectChecksum(describeUrl(artifact.source), await checksumOf(path), artifact.hash, source);

    const users = shipped.flatMap(
      (one) => (one.artifact.source === artifact.source && one.candidate.local?.unit) || [],
    );
    await expectRunnable(users, artifact, path);
    await use(path);
  } finally {
    rmSync(directory, { recursive: true });
  }
}
