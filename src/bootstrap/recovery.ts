// The operator's state directory has the key of the cluster's CA. If it is lost, the cluster keeps running, but
// bootstrap can no longer manage it. This file rebuilds the directory over SSH, from what the members have.

import type { MemberView } from "../api/contract/member.ts";
import { hostOf } from "../core/raft/address.ts";
import type { Credentials } from "../core/raft/connection.ts";
import { nameOf } from "../core/raft/identity.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import { beginCaReplacement, clientOf, writeIssued } from "./authority.ts";
import type { ClusterFile } from "./cluster-file.ts";
import { configuration, keyComment } from "./member-files.ts";
import { runShell } from "./operations.ts";
import type { Run } from "./run.ts";
import type { TargetMachine } from "./survey.ts";

/** A listed member, with what it holds of the cluster. */
export interface SurveyedMember extends Pick<TargetMachine, "machine" | "survey"> {
  readonly credentials: Credentials;
  /** Its comment is the only record of the cluster's name. */
  readonly sshPublicKey: string;
}

/**
 * Rebuilds a lost state directory from the members. Only the CA's key cannot be recovered, so this begins a rotation of the CA, which
 * bootstrap then completes as usual. Until the members trust the new CA, the operator uses a member's certificate. Does nothing if the
 * directory has a cluster, so that an interrupted recovery can be repeated. Rejects with "recovery-refused".
 */
export async function recoverState(run: Run, targets: readonly TargetMachine[]): Promise<void> {
  const { state, file, report } = run;
  if (state.founding() !== "none") return;

  const members = targets.filter(({ machine, survey }) => machine.isMember && survey.logBytes > 0);
  const surveyed = await Promise.all(members.map(readMember));
  const { cluster, lender } = identifyCluster(file, surveyed);
  const others = surveyed.filter((member) => member !== lender).map(({ machine }) => machine);

  const answer = await clientOf(run, { operator: lender.credentials }, lender.machine, others)
    .call("GET /v1/members")
    .catch((error) => {
      run.signal.throwIfAborted();
      throw refused(
        `the cluster does not answer: ${describeError(error)}`,
        "start flotillad on the members, and check that this host reaches their API",
      );
    });
  expectSameMembers(surveyed, answer.members);

  const what = `cluster ${file.name} (${cluster})`;
  if (
    !run.isDry &&
    !(await run.confirm(`Recover ${what}, and invalidate every copy of its state directory`))
  ) {
    throw new FlotillaError("not-confirmed", "nothing was changed", {
      hint: "confirm at the prompt, or use --yes",
    });
  }

  for (const { machine, credentials } of surveyed) writeIssued(state, `member-${machine.name}`, credentials);
  writeIssued(state, "operator", lender.credentials);

  await beginCaReplacement(
    state,
    file.name,
    surveyed.map(({ credentials }) => credentials.ca),
    new Date(),
  );

  state.adopt(cluster);
  report.changed("cluster", `recover the state directory of ${what}, and replace its CA`);
}

async function readMember({ machine, survey, connection }: TargetMachine): Promise<SurveyedMember> {
  const script = `cd ${configuration}; for f; do cat "$f"; printf '\\0'; done`;
  const output = await runShell(connection, script, ["ca.crt", "member.crt", "member.key", "ssh_key.pub"]);
  const [ca = "", cert = "", key = "", sshPublicKey = ""] = output.split("\0");
  return { machine, survey, credentials: { ca, cert, key }, sshPublicKey };
}

/** The cluster that the file describes, and a running member whose certificate the operator can use. */
export function identifyCluster(
  file: ClusterFile,
  surveyed: readonly SurveyedMember[],
): { readonly cluster: string; readonly lender: SurveyedMember } {
  const missing = file.machines.filter(
    ({ isMember, name }) => isMember && !surveyed.some(({ machine }) => machine.name === name),
  );
  if (missing.length > 0) {
    throw refused(
      `${missing.map(({ name }) => name).join(", ")} could not be inspected, or has no data of a cluster`,
      `every listed member must take part; ${REMOVAL}, and delete it from cluster.toml`,
    );
  }

  const [cluster, ...more] = new Set(surveyed.map(({ survey }) => survey.identity?.cluster));
  if (cluster === undefined || more.length > 0) {
    throw refused("the listed members do not belong to one cluster", "check the addresses in cluster.toml");
  }

  for (const { machine, survey, sshPublicKey } of surveyed) {
    const comment = sshPublicKey.trim().split(" ").slice(2).join(" ");
    const name = nameOf(survey.identity?.id ?? "");
    if (name !== machine.name || comment !== keyComment(file.name, name)) {
      throw refused(
        `${machine.address} is member ${name} of cluster ${comment.split(" ")[1] ?? "(unknown)"}, not member ${machine.name} of ${file.name}`,
        "check the addresses and the names in cluster.toml",
      );
    }
  }

  const lender = surveyed.find(({ survey }) => survey.isActive);
  if (!lender) throw refused("no member is running", "run `systemctl start flotillad` on the members");
  return { cluster, lender };
}

/** A member that the file omits would keep the old CA, and be cut off from the others. */
export function expectSameMembers(
  surveyed: readonly SurveyedMember[],
  members: readonly Pick<MemberView, "id" | "address">[],
): void {
  const listed = surveyed.map(({ survey, machine }) => `${survey.identity?.id} ${machine.address}`);
  const actual = members.map((member) => `${member.id} ${hostOf(member)}`);
  if (listed.sort().join() === actual.sort().join()) return;

  throw refused(
    `the cluster's members are ${members.map((member) => `${nameOf(member.id)} at ${hostOf(member)}`).join(", ")}, but cluster.toml lists others`,
    `list exactly these members; ${REMOVAL}`,
  );
}

const REMOVAL = "if one is lost for good, run `flotillactl member remove NAME` as root on another member";

const refused = (why: string, hint: string): FlotillaError =>
  new FlotillaError("recovery-refused", `cannot recover the cluster: ${why}`, { hint });
