import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import ssh2 from "ssh2";
import type { Identity } from "../core/machine/ssh/target.ts";
import { FlotillaError } from "../util/error.ts";
import { readPem } from "../util/text-file.ts";

const usualFiles = [".ssh/id_ed25519", ".ssh/id_ecdsa", ".ssh/id_rsa"];
const usualPaths = (): string[] => usualFiles.map((name) => join(homedir(), name)).filter(existsSync);

/** The key files of the command line and of the cluster file. */
type NamedKeys = Readonly<Record<"given" | "listed", string | undefined>>;
const namedPaths = ({ given, listed }: NamedKeys): string[] =>
  [given, listed].flatMap((file) => file?.replace(/^~(?=\/)/, homedir()) ?? []);

/** Where the operator has SSH certificates. */
export interface Certificates {
  /** Keys with a KEY-cert.pub beside them. */
  readonly keyFiles: readonly string[];
  readonly isInAgent: boolean;
}

/** Looks for certificates in the places where `operatorIdentities` looks for keys; undefined if there are none. */
export function operatorCertificates(keys: NamedKeys, env: NodeJS.ProcessEnv): Certificates | undefined {
  const isOpen = keys.listed === undefined;
  const keyFiles = [...namedPaths(keys), ...(isOpen ? usualPaths() : [])].filter((path) =>
    existsSync(`${path}-cert.pub`),
  );
  const agent =
    isOpen && env["SSH_AUTH_SOCK"]
      ? spawnSync("ssh-add", ["-L"], { env, encoding: "utf8", timeout: 5_000 })
      : undefined;
  const isInAgent = /^\S+-cert\b/m.test(agent?.stdout ?? "");
  return isInAgent || keyFiles.length > 0 ? { keyFiles, isInAgent } : undefined;
}

/**
 * The operator's SSH keys, in the order in which they are tried: the key of --ssh-identity-file, then the key of the cluster file
 * or, without one, the usual keys. Throws "identity-missing".
 */
export function operatorIdentities(
  { given, listed }: NamedKeys,
  env: NodeJS.ProcessEnv,
): [Identity, ...Identity[]] {
  const socket = env["SSH_AUTH_SOCK"];
  const agent: Identity[] = socket ? [{ kind: "agent", socket }] : [];
  const sealed: string[] = [];
  const read = (path: string): Identity[] => {
    const identity = readIdentityFile(path);
    if (!hasPassphrase(identity.privateKey)) return [identity];
    sealed.push(path);
    return agent;
  };
  const named = namedPaths({ given, listed }).flatMap(read);
  const [first, ...others] = new Set(
    listed === undefined ? [...named, ...agent, ...usualPaths().flatMap(read)] : named,
  );
  if (first) return [first, ...others];
  const [at] = sealed;
  if (at !== undefined)
    throw new FlotillaError(
      "identity-missing",
      "the SSH key is protected by a passphrase, but no SSH agent is running",
      {
        at,
        hint: `eval "$(ssh-agent)"; ssh-add ${at}`,
      },
    );
  throw new FlotillaError("identity-missing", "no SSH key found", {
    hint: "start ssh-agent, create a key with ssh-keygen, or specify a key with --ssh-identity-file or with identity under [ssh]",
  });
}

/** Whether a key has a passphrase. Only the agent can use such a key, because it got the passphrase when the key was added. */
function hasPassphrase(privateKey: string): boolean {
  const key = ssh2.utils.parseKey(privateKey);
  return key instanceof Error && key.message.includes("no passphrase given");
}

function readIdentityFile(path: string): Extract<Identity, { kind: "key" }> {
  try {
    return { kind: "key", privateKey: readPem(path) };
  } catch (cause) {
    if (cause instanceof FlotillaError) throw cause;
    throw new FlotillaError("identity-missing", "cannot read the SSH key", { at: path, cause });
  }
}
