import type { AnswerOf } from "../api/client/call.ts";
import { type ClusterCredentials, clientOf } from "./credentials.ts";
import { complainOfRemoved } from "./member-steps.ts";
import { sshKeysOf } from "./plan.ts";
import type { Run } from "./run.ts";
import type { Site } from "./site.ts";
import type { Survey } from "./survey.ts";

type Answer = AnswerOf<"GET /v1/members">;

/**
 * Reports the listed members that the cluster has removed, and returns all other machines. Their SSH keys may be stolen: if machines
 * were told to accept them again, nobody would notice.
 */
export async function refuseRemoved(
  run: Run,
  sites: readonly Site[],
  credentials: ClusterCredentials,
): Promise<Site[]> {
  const members = sites.filter(({ machine }) => machine.isMember);
  const answers = await Promise.all(
    members.map(async (by) => ({ by, answer: await askMember(run, by, credentials) })),
  );
  return sites.filter((site) => {
    const { machine, survey } = site;
    // Whoever has taken over a removed member may let it say that it is one.
    const isRemoved = answers.some(({ by, answer }) => by !== site && answer && wasRemoved(survey, answer));
    if (!machine.isMember || !isRemoved) return true;
    run.report.fail(machine.name, complainOfRemoved(survey.identity?.id ?? machine.name));
    return false;
  });
}

/** A member without data may be a new one with the keys of a removed one. */
function wasRemoved(survey: Survey, { members, revokedKeys = [] }: Answer): boolean {
  const { identity, logBytes } = survey;
  const isUnknown = identity !== undefined && logBytes > 0 && !members.some(({ id }) => id === identity.id);
  return isUnknown || sshKeysOf(survey).some((key) => revokedKeys.includes(key));
}

/** Undefined: it does not run, or there is no leader. */
async function askMember(
  run: Run,
  { machine, survey }: Site,
  credentials: ClusterCredentials,
): Promise<Answer | undefined> {
  if (!survey.isActive) return undefined;
  const client = clientOf(run, credentials, machine);
  try {
    // This answers at once without a leader. The other request would wait for one.
    if ((await client.call("GET /v1/version")).leader === undefined) return undefined;
    return await client.call("GET /v1/members");
  } catch {
    run.signal.throwIfAborted();
    return undefined;
  }
}
