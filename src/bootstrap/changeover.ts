import type { MachineFile } from "../core/lease/machine-files.ts";
import { sudoFiles } from "../core/machine/files/files-sudo.ts";
import type { Connection } from "../core/machine/ssh/ssh.ts";
import { shellScript } from "../util/shell-script.ts";
import { findPrefix, ownNodeIn, releases, sshKeyFile } from "./member-files.ts";
import type { Preparation } from "./plan.ts";
import { runStep, takeSshKey } from "./run-steps.ts";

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

/** Here a member keeps its former files until it runs with the new ones. */
const aside = `${releases}/before`;

/** Installs files and release for the next start of flotillad, and keeps the former ones. */
export async function changeOver(
  connection: Connection,
  { release = "", files, takesSshKey }: Changeover,
): Promise<void> {
  const keep = `umask 077; rm -rf ${aside}; mkdir -p ${aside}; readlink ${releases}/current >${aside}/release
cd /; for f; do [ ! -e "$f" ] || cp -p --parents ".$f" ${aside}; done`;
  await runStep(connection, keep, [sshKeyFile, ...files.map(({ path }) => path)]);
  await sudoFiles(connection).write(files);
  if (takesSshKey) await takeSshKey(connection);
  if (release !== "") await switchRelease(connection, release);
}

/** Makes flotillad start with an unpacked release. It also adds `fleetctl`, which fleetctl's own --tunnel runs on the member. */
export async function switchRelease(connection: Connection, release: string): Promise<void> {
  const script = shellScript("bootstrap/switch-release.sh", {
    RELEASES: releases,
    FIND_PREFIX: findPrefix,
    OWN_NODE: ownNodeIn("$prefix"),
  }).trimEnd();
  await runStep(connection, script, [release]);
}

/** Restores what `changeOver` replaced. Returns the former release, or undefined if there is none. */
export async function changeBack(connection: Connection): Promise<string | undefined> {
  const script = shellScript("bootstrap/change-back.sh", { ASIDE: aside, RELEASES: releases }).trimEnd();
  return (await runStep(connection, script)).trim() || undefined;
}

/** Removes the former files once the member runs again. */
export async function settleChangeover(connection: Connection): Promise<void> {
  await runStep(connection, `rm -rf ${aside}`);
}
