// The members raise the storage format shortly after the last one has been upgraded. A step that stores something new
// waits for that.

import { readFormat } from "../api/client/format.ts";
import { introducedIn, supports } from "../core/format.ts";
import { nameOf } from "../core/raft/identity.ts";
import { hasCode } from "../util/error.ts";
import { waitFor } from "./run.ts";
import { type ClusterPass, listMembers } from "./step.ts";

export type StoredFeature = keyof typeof introducedIn;

const LIMIT_MS = 60_000;

export const canStore = async (
  { client, isFounded }: ClusterPass,
  feature: StoredFeature,
): Promise<boolean> => isFounded && supports(await readFormat(client), feature);

/** Returns false, after a warning with this message, if the cluster keeps a format without the feature. */
export async function awaitFormat(
  pass: ClusterPass,
  feature: StoredFeature,
  message: string,
): Promise<boolean> {
  const problem = { message, hint: "run bootstrap again when every member has been upgraded" };

  try {
    const isRaised = await waitFor(pass, { ...problem, ms: LIMIT_MS }, async () => {
      if (await canStore(pass, feature)) return true;

      return (await isHeldBack(pass, feature)) ? false : undefined;
    });
    if (isRaised) return true;
  } catch (error) {
    // With a cause, the cluster has not answered, so its format is unknown.
    if (!hasCode(error, "timed-out") || error.cause !== undefined) throw error;
  }

  pass.report.warn("cluster", problem);
  return false;
}

/** Whether a member that lacks the feature was left out of this run, so that waiting is useless. */
async function isHeldBack(pass: ClusterPass, feature: StoredFeature): Promise<boolean> {
  const isUpgraded = (name: string): boolean =>
    pass.file.machines.some((listed) => listed.name === name) && !pass.report.hasFailed(name);

  return (await listMembers(pass)).some(
    ({ id, format }) => (format ?? 0) < introducedIn[feature] && !isUpgraded(nameOf(id)),
  );
}
