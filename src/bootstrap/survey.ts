import { z } from "zod";
import { LOCAL_SOCKET } from "../api/client/endpoint.ts";
import { runScript } from "../core/machine/script.ts";
import type { Connection } from "../core/machine/ssh/ssh.ts";
import { FlotillaError } from "../util/error.ts";
import { shellScript } from "../util/shell-script.ts";
import {
  configuration,
  dataDirectory,
  findPrefix,
  memberCertificateFile,
  ownNodeIn,
  releases,
  sshKeyFile,
  unitFile,
} from "./member-files.ts";

/** What a machine has of Flotilla. */
export type Survey = Readonly<ReturnType<typeof parseSurvey>>;

/** Whether the machine has no data and files of a member. */
export const isBlank = ({ identity, hashes }: Pick<Survey, "identity" | "hashes">): boolean =>
  identity === undefined && !hashes.has(memberCertificateFile);

/**
 * Lists what earlier runs of bootstrap left on a machine. It runs as root, and changes nothing. Each line is "KEY VALUE". A line is
 * missing if the thing does not exist.
 */
const surveyScript = shellScript("bootstrap/survey.sh", {
  FIND_PREFIX: findPrefix,
  OWN_NODE: ownNodeIn("$prefix"),
  DATA_DIRECTORY: dataDirectory,
  RELEASES: releases,
  SSH_KEY_FILE: sshKeyFile,
  UNIT_FILE: unitFile,
  CONFIGURATION: configuration,
  LOCAL_SOCKET,
}).trimEnd();

const identitySchema = z.object({ cluster: z.string(), id: z.string() });
const authorizedKeysBytesMax = 2 ** 20;

/** Examines a machine without changing it. Rejects with "machine-survey-failed", or when the connection ends. */
export async function surveyMachine(connection: Connection): Promise<Survey> {
  const { at } = connection;
  const nowS = () => Date.now() / 1000;
  const before = nowS();
  const { stdout, stderr } = await runScript(connection, { shell: "sh", text: surveyScript });
  const heldKeys = await runScript(connection, {
    shell: "sh",
    text: shellScript("bootstrap/lasting-keys.sh"),
    asUser: true,
    outputBytesMax: authorizedKeysBytesMax,
    failure: { code: "machine-survey-failed", message: (why) => `cannot read authorized_keys: ${why}` },
  });
  return parseSurvey(stdout, { stderr, at, nowS: (before + nowS()) / 2, authorizedKeys: heldKeys.stdout });
}

/** Reads the lines of the survey script. Throws "machine-survey-failed". */
export function parseSurvey(
  output: string,
  {
    stderr,
    at,
    nowS,
    authorizedKeys,
  }: Readonly<Record<"stderr" | "at" | "authorizedKeys", string>> & { readonly nowS: number },
) {
  const lines = output.split("\n").map((line) => /^(\S+)(?: (.+))?$/.exec(line) ?? []);
  const facts = new Map(lines.map(([, key = "", value = ""]) => [key, value]));
  if (!facts.has("end"))
    throw new FlotillaError("machine-survey-failed", `cannot inspect the machine: ${stderr}`, { at });
  const hashes = lines.filter(([, key]) => key === "hash").map(([, , value = ""]) => value.split(/ [ *]/));
  return {
    /** The difference of its clock from ours, in seconds. */
    clockOffsetS: Number(facts.get("now-s") ?? nowS) - nowS,
    /** Where commands and Node are installed. */
    prefix: facts.get("prefix") ?? "/usr/local",
    /** `Linux x86_64` */
    platform: facts.get("platform") ?? "",
    /** Path of Node. */
    node: facts.get("node"),
    /** Version of the Node that an earlier bootstrap installed: `v20.20.2`. */
    ownNode: facts.get("own-node"),
    /** The member to which its data directory belongs. */
    identity: parseIdentity(facts.get("identity"), at),
    /** Length of the member's log. A member with an empty log has never voted. */
    logBytes: Number(facts.get("log-bytes") ?? 0),
    /** The release that flotillad starts with. */
    release: facts.get("release"),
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
