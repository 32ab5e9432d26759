import type { MemberView } from "../api/contract/member.ts";
import { nameOf } from "../core/raft/identity.ts";
import type { Quorum } from "./quorum.ts";
import type { Survey } from "./survey.ts";
import type { MachineProblem } from "./verdict.ts";

/** A listed member that is prepared. */
export interface PreparedMember {
  readonly name: string;
  /** `host:port` of its Raft. */
  readonly address: string;
  readonly survey: Pick<Survey, "identity" | "logBytes" | "isActive">;
  /** Its files or its release changed. */
  readonly isChanged: boolean;
}

/** A step to get a running cluster. `what` describes it for the progress and for a dry run. */
export interface StartStep {
  readonly kind: "found" | "start";
  readonly on: string;
  readonly what: string;
}

/** A step that needs the running cluster. These steps run one after another. */
export type MemberStep = { readonly on: string; readonly what: string } & (
  | { readonly kind: "move"; readonly id: string; readonly to: string }
  | { readonly kind: "restart" }
  | { readonly kind: "expelled"; readonly id: string }
  /** The member joins with an empty log. `instead` has its ids from before it lost its log, which cannot vote any more. */
  | { readonly kind: "join"; readonly instead: readonly string[] }
);

/** What is said of a listed member that the cluster has removed. */
export const complainOfRemoved = (id: string): MachineProblem => ({
  message: `${id} was removed from the cluster`,
  hint: "remove it from cluster.toml or set member = false; to rejoin, run `systemctl stop flotillad; rm -r /var/lib/flotilla /etc/flotilla/member.* /etc/flotilla/ssh_key*` on the machine, then run bootstrap again",
});

/** Whether the member has data of the cluster. All others join. */
export const hasData = ({ name, survey }: PreparedMember, quorum: Quorum): boolean =>
  survey.logBytes > 0 || (quorum.kind === "found" && quorum.on === name);

/**
 * Plans to found the cluster, and to start the members that have its data. An empty member is never started here, because it could form a
 * quorum of its own.
 */
export function planStarts(quorum: Quorum, members: readonly PreparedMember[]): StartStep[] {
  return members.flatMap((member): StartStep[] => {
    const { name: on, survey } = member;
    const start: StartStep = { kind: "start", on, what: "start flotillad" };
    if (quorum.kind === "found" && quorum.on === on)
      return [{ kind: "found", on, what: "create the cluster with this machine as its first member" }, start];
    return hasData(member, quorum) && !survey.isActive ? [start] : [];
  });
}

/** Plans restarts and joins. Present members come first, so that their quorum is healthy before it grows. */
export function planMembers(
  quorum: Quorum,
  members: readonly PreparedMember[],
  known: readonly MemberView[],
): MemberStep[] {
  const leads = ({ survey }: PreparedMember) =>
    known.some(({ id, role }) => id === survey.identity?.id && role === "leader");
  // The leader comes last, to avoid needless changes of the leader.
  const present = members
    .filter((member) => hasData(member, quorum))
    .sort((a, b) => Number(leads(a)) - Number(leads(b)));
  const blank = members.filter((member) => !hasData(member, quorum));
  return [
    ...present.flatMap((member) => planPresent(member, known)),
    ...blank.map(({ name: on, survey }): MemberStep => {
      const former = known.filter(({ id }) => nameOf(id) === on && id !== survey.identity?.id);
      const instead = former.map(({ id }) => id);
      const lost = instead.length === 0 ? "" : `, replacing ${instead.join(", ")}, whose data was lost`;
      return { kind: "join", on, instead, what: `join as a new member${lost}` };
    }),
  ];
}

function planPresent(member: PreparedMember, known: readonly MemberView[]): MemberStep[] {
  const { name: on, address: to, survey, isChanged } = member;
  const id = survey.identity?.id;
  const restart: MemberStep[] =
    isChanged && survey.isActive ? [{ kind: "restart", on, what: "restart flotillad" }] : [];
  // The cluster does not know the id of a member that was just founded.
  if (id === undefined || survey.logBytes === 0) return restart;
  const from = known.find((view) => view.id === id)?.address;
  if (from === undefined) return [{ kind: "expelled", on, id, what: complainOfRemoved(id).message }];
  if (from === to) return restart;
  return [{ kind: "move", on, id, to, what: `change the member address from ${from} to ${to}` }, ...restart];
}
