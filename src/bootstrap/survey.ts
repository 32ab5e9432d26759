// Bootstrap changes only what differs, so it first examines each machine. A survey is what earlier runs left there; a
// `TargetMachine` is a machine that can take part, with its login, its facts and its survey. Start at `inspectMachines`.

import { z } from "zod";
import { LOCAL_SOCKET } from "../api/client/endpoint.ts";
import { checkMachine, type MachineFacts } from "../core/machine/probes/check.ts";
import { runScript } from "../core/machine/script.ts";
import type { Connection } from "../core/machine/ssh/ssh.ts";
import { FlotillaError } from "../util/error.ts";
import { shellScript } from "../util/shell-script.ts";
import type { ListedMachine } from "./cluster-file.ts";
import type { Login } from "./login.ts";
import {
  configuration,
  dataDirectory,
  findPrefix,
  memberCertificateFile,
  movedMembersFile,
  ownNodeIn,
  releases,
  sshKeyFile,
  unitFile,
} from "./member-files.ts";
import { orWithoutMesh } from "./mesh-advice.ts";
import { forEachMachine, type Run, retryOnTimeout } from "./run.ts";
import { checkMemberLogins, loginFrom } from "./sshd-access.ts";
import { isNodeEnough, judgeMachine, judgeTwins } from "./verdict.ts";

/** The state of the Flotilla installation on a machine. */
export type Survey = Readonly<ReturnType<typeof parseSurvey>>;

/** Whether the machine has no data and files of a member. */
export const isBlank = ({ identity, hashes }: Pick<Survey, "identity" | "hashes">): boolean =>
  identity === undefined && !hashes.has(memberCertificateFile);

/** A shell condition. An identity without a log remains if `setDataAside` is interrupted. */
export const staleLogTest = `(cd ${dataDirectory} && [ -e identity.json ] && { [ ! -e log ] || grep -qFf stale-log identity.json; }) 2>/dev/null`;

/**
 * Lists what earlier runs of bootstrap left on a machine. It runs as root, and changes nothing. Each line is "KEY VALUE". A line is
 * missing if the thing does not exist.
 */
const surveyScript =
  shellScript("bootstrap/scripts/damage.sh") +
  shellScript("bootstrap/scripts/survey.sh", {
    FIND_PREFIX: findPrefix,
    OWN_NODE: ownNodeIn("$prefix"),
    DATA_DIRECTORY: dataDirectory,
    HAS_STALE_LOG: staleLogTest,
    MOVED_MEMBERS_FILE: movedMembersFile,
    RELEASES: releases,
    SSH_KEY_FILE: sshKeyFile,
    UNIT_FILE: unitFile,
    CONFIGURATION: configuration,
    LOCAL_SOCKET,
  }).trimEnd();

const identitySchema = z.object({ cluster: z.string(), id: z.string() });
const authorizedKeysBytesMax = 2 ** 20;

/** Examines a machine without changing it. Rejects with "machine-survey-failed", or when the connection ends. */
async function surveyMachine(connection: Connection): Promise<Survey> {
  const { at } = connection;
  const nowS = () => Date.now() / 1000;
  const before = nowS();
  const { stdout, stderr } = await runScript(connection, { shell: "sh", text: surveyScript });
  const marginS = (nowS() - before) / 2;

  const authorized = await runScript(connection, {
    shell: "sh",
    text: shellScript("bootstrap/scripts/lasting-keys.sh"),
    asUser: true,
    outputBytesMax: authorizedKeysBytesMax,
    failure: { code: "machine-survey-failed", message: (why) => `cannot read authorized_keys: ${why}` },
  });

  return parseSurvey(stdout, {
    stderr,
    at,
    nowS: before + marginS,
    marginS,
    authorizedKeys: authorized.stdout,
  });
}

/** Reads the lines of the survey script. Throws "machine-survey-failed". */
export function parseSurvey(
  output: string,
  {
    stderr,
    at,
    nowS,
    marginS,
    authorizedKeys,
  }: Readonly<Record<"stderr" | "at" | "authorizedKeys", string>> &
    Readonly<Record<"nowS" | "marginS", number>>,
) {
  const lines = output.split("\n").map((line) => /^(\S+)(?: (.+))?$/.exec(line) ?? []);
  const facts = new Map(lines.map(([, key = "", value = ""]) => [key, value]));
  if (!facts.has("end")) {
    throw new FlotillaError("machine-survey-failed", `cannot inspect the machine: ${stderr}`, { at });
  }

  const hashes = lines.filter(([, key]) => key === "hash").map(([, , value = ""]) => value.split(/ [ *]/));
  return {
    /** The difference of its clock from ours, in seconds. */
    clockOffsetS: Number(facts.get("now-s") ?? nowS) - nowS,
    /** How wrong that may be, because the clock was read at some time during a command. */
    clockMarginS: marginS,
    /** Where commands and Node are installed. */
    prefix: facts.get("prefix") ?? "/usr/local",
    /** `Linux x86_64` */
    platform: facts.get("platform") ?? "",
    /** Path of Node. */
    node: facts.get("node"),
    /** Version of the Node that an earlier bootstrap installed: `v26.1.0`. */
    ownNode: facts.get("own-node"),
    /** The package of libatomic, which Node needs, if the machine lacks that library. */
    nodePackage: facts.get("node-package"),
    /** The member to which its data directory belongs. */
    identity: parseIdentity(facts.get("identity"), at),
    /** Length of the member's log. A member with an empty log has never voted. */
    logBytes: Number(facts.get("log-bytes") ?? 0),
    /** The member must join again under a new ID (raft.md, rule 15). */
    hasStaleLog: facts.has("stale-log"),
    /** A move to new addresses has not finished. */
    hasMovedMembers: facts.has("moved-members"),
    /** The release that flotillad starts with. */
    release: facts.get("release"),
    /** A file of that release, or a command, is missing or changed. Earlier releases have another hash, and always look so. */
    isDamaged: facts.has("damaged"),
    /** Public key of the member's own SSH key: `ssh-ed25519 AAAA...`. */
    sshKey: facts.get("ssh-key"),
    /** The key for after its next restart, and the former key. */
    nextSshKey: facts.get("ssh-key.next"),
    formerSshKey: facts.get("ssh-key.before"),
    /** SHA-256 of the existing files, by path. */
    hashes: new Map(hashes.map(([hash = "", path = ""]) => [path, hash])),
    isActive: facts.get("active") === "active",
    isEnabled: facts.get("enabled") === "enabled",
    /** Files are newer than the running flotillad, because an earlier run was interrupted before the restart. */
    isStale: facts.has("stale"),
    /** Content of the user's authorized_keys. */
    authorizedKeys,
  };
}

function parseIdentity(text: string | undefined, at: string): z.infer<typeof identitySchema> | undefined {
  if (text === undefined) return undefined;

  try {
    return identitySchema.parse(JSON.parse(text));
  } catch (cause) {
    throw new FlotillaError("machine-survey-failed", "cannot read the member's identity.json", {
      at,
      cause,
    });
  }
}

/** A machine of cluster.toml that can take part, with the connection for all steps on it. */
export interface TargetMachine extends Login {
  readonly facts: MachineFacts;
  readonly survey: Survey;
}

export const membersAmong = <One extends TargetMachine>(targets: readonly One[]): One[] =>
  targets.filter(({ machine }) => machine.isMember);

/** A machine as the decisions take it. */
export const asSeen = ({
  machine,
  survey,
}: TargetMachine): { readonly name: string; readonly survey: Survey } => ({
  name: machine.name,
  survey,
});

/** Looks again for a supported Node of the system, which a package may have brought. */
export async function withCurrentNode(target: TargetMachine): Promise<TargetMachine> {
  if (!isNodeEnough((await checkMachine(target.connection)).node)) return target;
  const { node } = await surveyMachine(target.connection);
  return { ...target, survey: { ...target.survey, node } };
}

/** A member's login to the machine, as `sshd -C` describes it. Its settings count, and may differ from the operator's. */
function memberLogin({ file }: Run, machine: ListedMachine): string {
  const { address } = file.machines.find((other) => other.isMember && other !== machine) ?? machine;
  return loginFrom(address, machine);
}

/** Checks the machines. Those that cannot take part are reported and left out. */
export async function inspectMachines(run: Run, logins: readonly Login[]): Promise<TargetMachine[]> {
  const { report } = run;
  const members = run.file.machines.filter(({ isMember }) => isMember);
  const targets = await forEachMachine(run, logins, async (login): Promise<TargetMachine> => {
    const { machine, connection } = login;
    const facts = await retryOnTimeout(run, () => checkMachine(connection, memberLogin(run, machine)));

    const access = await retryOnTimeout(run, () =>
      checkMemberLogins(login, members, logins, run.file.mesh !== undefined),
    );

    const verdicts = [judgeMachine(machine, facts), access];
    const faults = verdicts.flatMap(({ faults }) => faults);
    for (const warning of verdicts.flatMap(({ warnings }) => warnings)) report.warn(machine.name, warning);

    if (faults.length > 0) {
      const advice = faults.flatMap(({ hint }) => hint ?? []).join("; ");
      throw new FlotillaError("machine-unfit", faults.map(({ message }) => message).join("; "), {
        hint: access.faults.length > 0 ? orWithoutMesh(run, advice) : advice || undefined,
      });
    }

    const survey = await retryOnTimeout(run, () => surveyMachine(connection));
    const node = !machine.isMember || isNodeEnough(facts.node) ? survey.node : ownNodeIn(survey.prefix);
    return { ...login, facts, survey: { ...survey, node } };
  });

  const twins = judgeTwins(targets.map(({ machine, facts }) => ({ name: machine.name, ...facts })));
  for (const [name, problem] of twins) report.fail(name, problem);
  return targets.filter(({ machine }) => !twins.has(machine.name));
}
