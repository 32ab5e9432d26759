import type { MachineFile } from "../core/lease/machine-files.ts";
import { type AuthorizedKey, authorize, keyComment } from "./authorized-keys.ts";
import { hashOfText } from "./member-files.ts";
import { type LocalNode, reasonToBringNode } from "./node.ts";
import type { Survey } from "./survey.ts";

/** The wanted and the present state of one machine. */
export interface Planned {
  readonly name: string;
  readonly survey: Survey;
  /** The files of a member; undefined: it only runs units. */
  readonly files: readonly MachineFile[] | undefined;
}

/** A step on a machine that does not need the cluster. `what` describes it for the progress and for a dry run. */
export type Preparation = { readonly on: string; readonly what: string } & (
  | { readonly kind: "take-ssh-key" | "bring-node" | "enable" }
  /** `isNext`: the key is made beside the present one, which stays in use until every machine accepts the new one. */
  | { readonly kind: "make-ssh-key"; readonly isNext: boolean }
  | { readonly kind: "install"; readonly release: string }
  | { readonly kind: "write"; readonly paths: readonly string[] }
  | { readonly kind: "authorize"; readonly members: readonly string[] }
);

/** Plans the steps on the machines, in their order on each machine. */
export function planMachines(
  cluster: string,
  {
    release,
    isRotatingSshKeys,
    node,
  }: { readonly release: string; readonly isRotatingSshKeys: boolean; readonly node: LocalNode },
  machines: readonly Planned[],
): Preparation[] {
  const getsNext = ({ survey }: Planned) =>
    isRotatingSshKeys && survey.sshKey !== undefined && survey.nextSshKey === undefined;
  return machines.flatMap(({ name: on, survey, files }): Preparation[] => {
    const steps: Preparation[] = [];
    const members = machines
      .filter(({ files }) => files !== undefined)
      .filter((member) => getsNext(member) || !isAuthorized(cluster, member, survey))
      .map((member) => member.name);
    if (files) {
      const isNext = getsNext({ name: on, survey, files });
      if (survey.sshKey === undefined || isNext)
        steps.push({ kind: "make-ssh-key", on, isNext, what: `generate ${isNext ? "a new" : "an"} SSH key` });
      const reason = reasonToBringNode(node, survey);
      if (reason) steps.push({ kind: "bring-node", on, what: `install Node ${node.version} (${reason})` });
      if (survey.release !== release) {
        const instead = survey.release === undefined ? "" : `, replacing ${survey.release}`;
        steps.push({ kind: "install", on, release, what: `install Flotilla ${release}${instead}` });
      }
      const paths = files
        .filter(({ path, text }) => survey.hashes.get(path) !== hashOfText(text))
        .map(({ path }) => path);
      if (paths.length > 0) steps.push({ kind: "write", on, paths, what: `write ${paths.join(", ")}` });
      if (isNext || survey.nextSshKey !== undefined)
        steps.push({ kind: "take-ssh-key", on, what: "switch to the new SSH key" });
      if (!survey.isEnabled) steps.push({ kind: "enable", on, what: "enable flotillad at boot" });
    }
    if (members.length > 0)
      steps.push({ kind: "authorize", on, members, what: `authorize the SSH key of ${members.join(", ")}` });
    return steps;
  });
}

/** Whether a step must wait for the restart by bootstrap, because systemd may restart the member at any time before. */
export const isForRestart = ({ kind }: Preparation, { isActive, logBytes }: Survey): boolean =>
  (kind === "install" || kind === "write" || kind === "take-ssh-key") && isActive && logBytes > 0;

/** The SSH keys of a member that machines must accept. */
export const sshKeysOf = ({ sshKey, nextSshKey, formerSshKey }: Survey): string[] =>
  [...new Set([sshKey, nextSshKey, formerSshKey])].filter((key) => key !== undefined);

function isAuthorized(cluster: string, member: Planned, { authorizedKeys }: Survey): boolean {
  const comment = keyComment(cluster, member.name);
  const keys = sshKeysOf(member.survey).map((key): AuthorizedKey => ({ key, comment }));
  return keys.length > 0 && authorize(authorizedKeys, keys) === authorizedKeys;
}
