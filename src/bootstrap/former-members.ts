import type { Client } from "../api/client/client.ts";
import type { MemberView } from "../api/contract/member.ts";
import { forEachMachine, type Run } from "./run.ts";
import { controlService, forgetMemberKeys } from "./run-steps.ts";
import type { Site } from "./site.ts";

/** Machines that only run units now, but still have a flotillad that is no member of the cluster. */
export const formerMembers = <One extends Pick<Site, "machine" | "survey">>(
  sites: readonly One[],
  cluster: string,
  members: readonly Pick<MemberView, "id">[],
): One[] =>
  sites.filter(({ machine, survey: { identity, isActive, isEnabled } }) => {
    const isOurs = identity === undefined || identity.cluster === cluster;
    const isMember = members.some(({ id }) => id === identity?.id);
    return !machine.isMember && (isActive || isEnabled) && isOurs && !isMember;
  });

export const describeRetirement = "stop and disable flotillad (no longer a member)";

/**
 * Stops flotillad on former members. Otherwise it would start at each boot, and the members would refuse it. Also removes its keys,
 * because they may be revoked, so that a later member gets new ones.
 */
export async function retireMembers(run: Run, client: Client, sites: readonly Site[]): Promise<void> {
  const former = formerMembers(sites, run.state.cluster, (await client.call("GET /v1/members")).members);
  await forEachMachine(run, former, async ({ connection, machine }) => {
    await controlService(connection, "stop");
    await controlService(connection, "disable");
    await forgetMemberKeys(connection);
    run.report.changed(machine.name, describeRetirement);
  });
}
