// What bootstrap checks before it upgrades the members. It refuses a cluster below the floor, and one that needs a loss
// limit. For other problems it warns, because the upgrade may be the remedy.

import { z } from "zod";
import type { Client } from "../api/client/client.ts";
import { floorFormat } from "../core/format.ts";
import { recommendEarlyoom } from "../features/memory/setup/earlyoom.ts";
import { FlotillaError } from "../util/error.ts";
import { isOlder } from "../util/version.ts";
import { clientOf } from "./authority.ts";
import { askLocally, isRunningMember } from "./renewal.ts";
import { type Run, withoutFailed } from "./run.ts";
import { warnIfUnstable } from "./stability.ts";
import type { Pass } from "./step.ts";
import { membersAmong, type TargetMachine } from "./survey.ts";
import { previewRestore, previewUpgrade } from "./upgrade-preview.ts";

/** The release that takes any older cluster to `floorFormat`. */
const floorRelease = { version: "0.13.0", commit: "0bf53f7a" };

const versionSchema = z.object({ formats: z.object({ inForce: z.int() }) });

/**
 * Refuses a running cluster whose members could not work beside the new ones. A stopped one passes, because its data directories
 * open directly. The members are asked over SSH, because their API may be out of reach until a later step.
 * @throws FlotillaError `cluster-too-old`
 */
export async function expectUpgradable(
  run: Run & Pick<Pass, "release">,
  targets: readonly TargetMachine[],
): Promise<void> {
  const outdated = targets
    .filter(isRunningMember)
    .filter(({ survey }) => run.isRecovering || survey.identity?.cluster === run.state.cluster)
    .filter(({ survey }) => survey.release !== run.release.name);

  const answers = await Promise.all(outdated.map((target) => askLocally(target, versionSchema, "version")));
  const reason = whyTooOld(
    answers.flatMap((answer) => answer?.formats.inForce ?? []),
    outdated.flatMap(({ survey }) => survey.release ?? []),
  );
  if (reason === undefined) return;

  const { version, commit } = floorRelease;
  throw new FlotillaError(
    "cluster-too-old",
    `nothing was changed: ${reason}, and this version upgrades a running cluster only from storage format ${floorFormat}`,
    {
      hint: `upgrade in two steps: run bootstrap with Flotilla ${version} (commit ${commit}) until flotillactl version --server shows log format ${floorFormat}, and then with this version; see docs/guides/upgrade.md`,
    },
  );
}

/** A member may lag, so the highest format counts. If none has answered, their installed releases decide. */
function whyTooOld(formats: readonly number[], releases: readonly string[]): string | undefined {
  if (formats.length > 0) {
    const inForce = Math.max(...formats);
    return inForce < floorFormat ? `the cluster uses storage format ${inForce}` : undefined;
  }

  const old = releases.find((release) => isOlder(release, floorRelease.version));
  return old && `a member runs release ${old}`;
}

/** A client of the members that run another release; undefined if there are none. */
export function clientOfOutdated(pass: Pass, targets: readonly TargetMachine[]): Client | undefined {
  const [first, ...others] = withoutFailed(pass, membersAmong(targets))
    .filter(({ survey }) => survey.isActive && survey.release !== pass.release.name)
    .map(({ machine }) => machine);

  return first && clientOf(pass, pass.credentials, first, others);
}

export async function checkBeforeUpgrade(pass: Pass, targets: readonly TargetMachine[]): Promise<void> {
  previewRestore(pass);

  const client = pass.isFirst && clientOfOutdated(pass, targets);
  if (!client) return;

  await previewUpgrade(pass, client);
  await warnIfUnstable(pass, client);
  recommendEarlyoom(pass);
}
