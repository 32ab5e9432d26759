// The single operations that bootstrap runs on a machine, each a small shell script: unpacking a release, making an SSH key,
// controlling flotillad. A running member gets its new files in a changeover, which keeps the former ones until it has
// restarted successfully. installation.ts and membership.ts order them.

import type { MachineFile } from "../core/lease/machine-files.ts";
import { sudoFiles } from "../core/machine/files/files.ts";
import { runScript } from "../core/machine/script.ts";
import type { Connection } from "../core/machine/ssh/ssh.ts";
import { FlotillaError } from "../util/error.ts";
import { shellScript, withDurableWrites } from "../util/shell-script.ts";
import {
  type AuthorizedKey,
  authorize,
  configuration,
  dataDirectory,
  findPrefix,
  ownNodeIn,
  releaseEntries,
  releases,
  sshKeyFile,
} from "./member-files.ts";
import type { Preparation } from "./plan.ts";
import type { Release } from "./release.ts";

/** Enough for a release over a slow connection. */
const installLimitMs = 300_000;
const serviceLimitMs = 100_000;

/** The largest authorized_keys, in base64. */
const keysBytesMax = 2 ** 21;

/** Runs a shell script as root, with arguments and the functions of durable.sh; rejects with "step-failed" and its error output. */
export async function runShell(
  connection: Connection,
  text: string,
  args: readonly string[] = [],
  more: { readonly stdin?: string | Buffer; readonly limitMs?: number } = {},
): Promise<string> {
  const failure = { code: "step-failed" };
  return (
    await runScript(connection, {
      shell: "sh",
      text: withDurableWrites(text),
      isStrict: true,
      args,
      ...more,
      failure,
    })
  ).stdout;
}

/** Unpacks the release beside the running one, and removes all other releases. */
export async function unpack(connection: Connection, release: Release): Promise<void> {
  const script = shellScript("bootstrap/scripts/unpack.sh", {
    RELEASES: releases,
    RELEASE_ENTRIES: releaseEntries,
  }).trimEnd();
  await runShell(connection, script, [release.name], {
    stdin: await release.pack(),
    limitMs: installLimitMs,
  });
}

/** Creates the member's SSH key on the member, so that the private key never leaves it. Returns the public key. */
export async function makeSshKey(connection: Connection, comment: string, isNext: boolean): Promise<string> {
  const script = shellScript("bootstrap/scripts/make-ssh-key.sh");
  return (await runShell(connection, script, [comment, `${sshKeyFile}${isNext ? ".next" : ""}`])).trim();
}

/** Makes the next SSH key the member's key. The former key stays, for machines that do not accept the new one yet. */
export async function takeSshKey(connection: Connection): Promise<void> {
  const script = `[ -e "$1.next" ] || exit 0; umask 077; durable_write "$1.before" cat "$1"
[ ! -e "$1.next.pub" ] || durable_rename "$1.next.pub" "$1.pub"; durable_rename "$1.next" "$1"`;
  await runShell(connection, script, [sshKeyFile]);
}

/**
 * Removes the member's former SSH key, and returns the public key of the present one. This needs no restart, so the directory keeps
 * its time, which shows whether one is needed.
 */
export async function dropFormerSshKey(connection: Connection): Promise<string> {
  const script = `m=$(stat -c @%Y ${configuration}); rm -f ${sshKeyFile}.before; touch -d "$m" ${configuration}
sync -d ${configuration}; key=$(ssh-keygen -y -f ${sshKeyFile}); echo "$key" | cut -d' ' -f1,2`;
  return (await runShell(connection, script)).trim();
}

/** Adds the keys to the user's own authorized_keys, on its newest content. */
export async function authorizeKeys(connection: Connection, keys: readonly AuthorizedKey[]): Promise<void> {
  const asUser = async (text: string, stdin?: Buffer): Promise<string> => {
    const { stdout } = await runScript(connection, {
      shell: "sh",
      text: withDurableWrites(text),
      isStrict: true,
      asUser: true,
      stdin,
      outputBytesMax: keysBytesMax,
      failure: { code: "step-failed", message: (stderr) => `cannot update authorized_keys: ${stderr}` },
    });

    return stdout;
  };

  const encoded = await asUser("if [ -e ~/.ssh/authorized_keys ]; then base64 ~/.ssh/authorized_keys; fi");

  // latin1 maps each byte to one letter, because comments may have any encoding.
  const before = Buffer.from(encoded, "base64").toString("latin1");
  const after = authorize(before, keys);
  const script = shellScript("bootstrap/scripts/write-keys.sh", { BYTES: after.length });
  if (after !== before) await asUser(script, Buffer.from(after, "latin1"));
  await asUser(shellScript("bootstrap/scripts/keep-keys.sh"));
}

/** Removes the keys with which a machine proved that it was a member. */
export async function forgetMemberKeys(connection: Connection): Promise<void> {
  const files = [`${configuration}/member.crt`, `${configuration}/member.key`, `${sshKeyFile}*`];
  await runShell(
    connection,
    `rm -f ${files.join(" ")}; [ ! -d ${configuration} ] || sync -d ${configuration}`,
  );
}

export type ServiceVerb = "start" | "stop" | "restart" | "enable" | "disable";

/** Runs systemctl on flotillad. A start returns once flotillad serves its API. */
export async function controlService(connection: Connection, verb: ServiceVerb): Promise<void> {
  // flotillad's own last error says more than systemctl's message.
  const script = shellScript("bootstrap/scripts/control-service.sh", { VERB: verb }).trimEnd();
  try {
    await runShell(connection, script, [], { limitMs: serviceLimitMs });
  } catch (cause) {
    throw new FlotillaError("service-failed", `failed to ${verb} flotillad`, {
      hint: "check `journalctl -u flotillad` on the machine",
      cause,
    });
  }
}

/** Stops flotillad, and moves the contents of its data directory to one with this suffix. Returns its path. */
export async function setDataAside(connection: Connection, suffix: string): Promise<string> {
  const target = `${dataDirectory}.${suffix}`;
  const script = shellScript("bootstrap/scripts/set-data-aside.sh", { DATA_DIRECTORY: dataDirectory });

  await controlService(connection, "stop");
  await runShell(connection, script, [target]);
  return target;
}

/** Runs a command of flotillad on a member, with the member's configuration. Returns its output. */
export async function runFlotillad(
  connection: Connection,
  node: string | undefined,
  ...command: readonly string[]
): Promise<string> {
  const script = `node=$1; shift; "$node" ${releases}/current/dist/flotillad.js "$@"`;
  return (await runShell(connection, script, [node ?? "node", ...command])).trim();
}

/** Founds a cluster with the state in a snapshot, and removes the snapshot from the member. */
export async function foundFrom(
  connection: Connection,
  node: string | undefined,
  snapshot: string,
): Promise<void> {
  const path = `${configuration}/restore.snapshot`;
  await sudoFiles(connection).write([{ path, text: snapshot, mode: 0o600 }]);

  try {
    await runFlotillad(connection, node, "found", "--restore", path);
  } finally {
    await runShell(connection, `rm -f ${path}; sync -d ${configuration}`);
  }
}

/** Changes that a running member gets only at its restart by bootstrap, because systemd may restart it at any time before. */
export interface Changeover {
  /** The new release; undefined: it keeps the present one. */
  readonly release: string | undefined;
  readonly files: readonly MachineFile[];
  readonly takesSshKey: boolean;
}

/** Collects the changes from the steps for a running member. */
export function changeoverOf(steps: readonly Preparation[], files: readonly MachineFile[]): Changeover {
  const paths = steps.flatMap((step) => (step.kind === "write" ? step.paths : []));
  const release = steps.map((step) => (step.kind === "install" ? step.release : undefined)).find(Boolean);
  const takesSshKey = steps.some(({ kind }) => kind === "take-ssh-key");
  return { release, takesSshKey, files: files.filter(({ path }) => paths.includes(path)) };
}

/** Where a member keeps its former files until it runs with the new ones. */
const aside = `${releases}/before`;

/** Installs files and release for the next start of flotillad, and keeps the former ones. */
export async function changeOver(
  connection: Connection,
  { release = "", files, takesSshKey }: Changeover,
): Promise<void> {
  const keep = `umask 077; rm -rf ${aside} ${aside}.new; mkdir -p ${aside}.new; readlink ${releases}/current >${aside}.new/release || :
cd /; for f; do [ ! -e "$f" ] || cp -p --parents ".$f" ${aside}.new; done; durable_rename ${aside}.new ${aside}`;
  await runShell(connection, keep, [sshKeyFile, ...files.map(({ path }) => path)]);
  await sudoFiles(connection).write(files);
  if (takesSshKey) await takeSshKey(connection);
  if (release !== "") await switchRelease(connection, release);
}

/** Makes flotillad start with an unpacked release. It also adds `fleetctl`, which fleetctl's own --tunnel runs on the member. */
export async function switchRelease(connection: Connection, release: string): Promise<void> {
  const script = shellScript("bootstrap/scripts/switch-release.sh", {
    RELEASES: releases,
    FIND_PREFIX: findPrefix,
    OWN_NODE: ownNodeIn("$prefix"),
  }).trimEnd();

  await runShell(connection, script, [release]);
}

/** Restores what `changeOver` replaced. Returns the former release, or undefined if there is none. */
export async function changeBack(connection: Connection): Promise<string | undefined> {
  const script = shellScript("bootstrap/scripts/change-back.sh", {
    ASIDE: aside,
    RELEASES: releases,
  }).trimEnd();
  return (await runShell(connection, script)).trim() || undefined;
}

/** Removes the former files once the member runs again. */
export async function settleChangeover(connection: Connection): Promise<void> {
  await runShell(connection, `rm -rf ${aside}; sync -d ${releases}`);
}
