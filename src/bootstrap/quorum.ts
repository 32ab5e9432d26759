import type { Founding } from "./state-dir.ts";
import type { Survey } from "./survey.ts";

/** A listed member that answered. */
export interface SeenMember {
  readonly name: string;
  readonly survey: Pick<Survey, "identity" | "logBytes">;
}

/** How to get a quorum for the cluster. */
export type Quorum =
  /** There is no cluster yet. This member founds it. */
  | { readonly kind: "found"; readonly on: string }
  /** These members have data of the cluster. All others join them. */
  | { readonly kind: "exists"; readonly members: readonly string[] }
  | { readonly kind: "refused"; readonly message: string; readonly hint: string };

/** Whether the member's data directory belongs to another cluster. */
export const isForeign = ({ survey }: SeenMember, cluster: string): boolean =>
  survey.identity !== undefined && survey.identity.cluster !== cluster;

/**
 * Allows founding only if every listed member answered, none has a log, and no cluster was founded from here before
 * (lease.md, rule 18). A second quorum beside the old one would run its units twice.
 */
export function planQuorum(
  cluster: string,
  founding: Founding,
  seen: readonly SeenMember[],
  absent: readonly string[],
): Quorum {
  const own = seen.filter((member) => !isForeign(member, cluster));
  const foreign = seen.filter((member) => isForeign(member, cluster)).map(({ name }) => name);
  const alive = own.filter(({ survey }) => survey.logBytes > 0).map(({ name }) => name);
  if (alive.length > 0) return { kind: "exists", members: alive };
  if (founding === "done")
    return refuse(
      `the cluster already exists, but no reachable member has its data (unreachable: ${list(absent)})`,
      "start a member that has the data; if all data is lost, move the state directory aside to create a new cluster",
    );
  if (absent.length > 0)
    return refuse(
      `cannot create the cluster: ${list(absent)} could not be inspected and may belong to an existing cluster`,
      "every listed member must be reachable for the first run; start the missing members, or remove them from cluster.toml and add them later",
    );
  if (foreign.length > 0)
    return refuse(
      `cannot create the cluster: another cluster already uses ${list(foreign)}`,
      "pass that cluster's --state-dir, or --recover if the directory is lost; if that cluster no longer exists, remove /var/lib/flotilla on its members",
    );
  const [first] = own;
  return first
    ? { kind: "found", on: first.name }
    : refuse("no member responded", "at least one member must be reachable");
}

const refuse = (message: string, hint: string): Quorum => ({ kind: "refused", message, hint });
const list = (names: readonly string[]): string => names.join(", ") || "none";
