// Compares what each machine has with what it should have, and lists the steps between the two. It also decides whether
// a new cluster may be founded. Nothing here has a side effect, so a dry run prints the same plan that installation.ts would
// perform.

import type { MachineFile } from "../core/lease/machine-files.ts";
import { type AuthorizedKey, authorize, hashOfText, keyComment } from "./member-files.ts";
import { describeNodeChoice, type NodeChoice } from "./node/choice.ts";
import type { Founding } from "./state-dir.ts";
import type { Survey } from "./survey.ts";

/** The wanted and the present state of one machine. */
export interface Planned {
  readonly name: string;
  readonly survey: Survey;
  /** The files of a member; undefined: it only runs units. */
  readonly files: readonly MachineFile[] | undefined;
  readonly node?: NodeChoice | undefined;
}

/** A step on a machine that does not need the cluster. `what` describes it for the progress and for a dry run. */
export type Preparation = { readonly on: string; readonly what: string } & (
  | { readonly kind: "take-ssh-key" | "enable" }
  | { readonly kind: "install-node"; readonly node: NodeChoice }
  /** `isNext`: the key is made beside the present one, which stays in use until every machine accepts the new one. */
  | { readonly kind: "make-ssh-key"; readonly isNext: boolean }
  | { readonly kind: "install"; readonly release: string }
  | { readonly kind: "write"; readonly paths: readonly string[] }
  | { readonly kind: "authorize"; readonly members: readonly string[] }
);

/** Plans the steps on the machines, in their order on each machine. */
export function planMachines(
  cluster: string,
  { release, isRotatingSshKeys }: { readonly release: string; readonly isRotatingSshKeys: boolean },
  machines: readonly Planned[],
): Preparation[] {
  const getsNext = ({ survey }: Planned) =>
    isRotatingSshKeys && survey.sshKey !== undefined && survey.nextSshKey === undefined;

  return machines.flatMap(({ name: on, survey, files, node }): Preparation[] => {
    const steps: Preparation[] = [];
    const members = machines
      .filter(({ files }) => files !== undefined)
      .filter((member) => getsNext(member) || !isAuthorized(cluster, member, survey))
      .map((member) => member.name);

    if (files) {
      const isNext = getsNext({ name: on, survey, files });
      if (survey.sshKey === undefined || isNext) {
        steps.push({ kind: "make-ssh-key", on, isNext, what: `generate ${isNext ? "a new" : "an"} SSH key` });
      }

      if (node) steps.push({ kind: "install-node", on, node, what: describeNodeChoice(node) });
      if (survey.release !== release) {
        const instead = survey.release === undefined ? "" : `, replacing ${survey.release}`;
        steps.push({ kind: "install", on, release, what: `install Flotilla ${release}${instead}` });
      } else if (survey.isDamaged || (node && !node.replaces)) {
        // The commands name their Node, so a lost one damages them too.
        steps.push({ kind: "install", on, release, what: `repair the installation of Flotilla ${release}` });
      }

      const paths = files
        .filter(({ path, text }) => survey.hashes.get(path) !== hashOfText(text))
        .map(({ path }) => path);
      if (paths.length > 0) steps.push({ kind: "write", on, paths, what: `write ${paths.join(", ")}` });

      if (isNext || survey.nextSshKey !== undefined) {
        steps.push({ kind: "take-ssh-key", on, what: "switch to the new SSH key" });
      }

      if (!survey.isEnabled) steps.push({ kind: "enable", on, what: "enable flotillad at boot" });
    }

    if (members.length > 0) {
      steps.push({ kind: "authorize", on, members, what: `authorize the SSH key of ${members.join(", ")}` });
    }

    return steps;
  });
}

/** Whether a step must wait for the restart by bootstrap, because systemd may restart the member at any time before. */
export const isForRestart = ({ kind }: Preparation, { isActive, logBytes, hasStaleLog }: Survey): boolean =>
  (kind === "install" || kind === "write" || kind === "take-ssh-key") &&
  isActive &&
  logBytes > 0 &&
  !hasStaleLog;

/** The SSH keys of a member that machines must accept. */
export const sshKeysOf = ({ sshKey, nextSshKey, formerSshKey }: Survey): string[] =>
  [...new Set([sshKey, nextSshKey, formerSshKey])].filter((key) => key !== undefined);

function isAuthorized(cluster: string, member: Planned, { authorizedKeys }: Survey): boolean {
  const comment = keyComment(cluster, member.name);
  const keys = sshKeysOf(member.survey).map((key): AuthorizedKey => ({ key, comment }));
  return keys.length > 0 && authorize(authorizedKeys, keys) === authorizedKeys;
}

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

export const foreignClusterHint =
  "to deploy from a second computer, skip bootstrap and use --tunnel MEMBER or a token (flotillactl token create); to change the cluster, pass a copy of its --state-dir; use --recover only if that directory is lost, because it invalidates every copy; if the cluster no longer exists, stop flotillad on its members and remove /var/lib/flotilla";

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
  if (founding === "done") {
    return refuse(
      `the cluster already exists, but no reachable member has its data (unreachable: ${list(absent)})`,
      absent.length > 0
        ? "correct the errors above, then run bootstrap again; for machines that are lost for good, see docs/guides/disaster-recovery.md"
        : "start a member that has the data; if all data is lost, move the state directory aside to create a new cluster, with --restore if you have a snapshot (docs/guides/disaster-recovery.md)",
    );
  }

  if (absent.length > 0) {
    return refuse(
      `cannot create the cluster: ${list(absent)} could not be inspected and may belong to an existing cluster`,
      "every listed member must be reachable for the first run; start the missing members, or remove them from cluster.toml and add them later",
    );
  }

  if (foreign.length > 0) {
    return refuse(
      `cannot create the cluster: another cluster already uses ${list(foreign)}`,
      foreignClusterHint,
    );
  }

  const [first] = own;
  return first
    ? { kind: "found", on: first.name }
    : refuse("no member responded", "at least one member must be reachable");
}

/** Whether the run can go on without the members on which a step has failed. Those that run still vote. */
export function canAssemble(
  quorum: Quorum,
  failed: readonly { readonly name: string; readonly survey: Pick<Survey, "isActive"> }[],
): boolean {
  if (quorum.kind !== "exists") return failed.length === 0;

  const voters = failed.filter(({ name }) => quorum.members.includes(name));
  const stopped = voters.filter(({ survey }) => !survey.isActive);
  return voters.length < quorum.members.length && stopped.length < quorum.members.length / 2;
}

const refuse = (message: string, hint: string): Quorum => ({ kind: "refused", message, hint });
const list = (names: readonly string[]): string => names.join(", ") || "none";
