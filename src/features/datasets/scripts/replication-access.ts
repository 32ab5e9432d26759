import { createHash } from "node:crypto";
import type { MachineFile } from "../../../core/lease/machine-files.ts";
import { runDirectory } from "../../../core/lease/paths.ts";
import { runScript } from "../../../core/machine/script.ts";
import { asRoot } from "../../../core/machine/ssh/shell.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { shellScript } from "../../../util/shell-script.ts";
import type { Grant } from "../decisions/replication-keys.ts";
import { btrfsScript } from "./program.ts";

/** In /run, so that after a reboot no key works until a leader has granted it again. */
const directory = `${runDirectory}/replication`;

/** Unit names may contain backslashes, which authorized_keys and the login shell would each interpret. */
const idOf = ({ unit }: Grant): string => createHash("sha256").update(unit).digest("hex").slice(0, 32);

/** The files that the forced command of these grants needs. */
export const accessFiles = (grants: readonly Grant[]): MachineFile[] => [
  {
    path: `${directory}/replica-access.sh`,
    text: shellScript("features/replica-sets/scripts/replica-access.sh"),
  },
  { path: `${directory}/btrfs-copy.sh`, text: btrfsScript() },
  ...grants.map((grant) => ({
    path: `${directory}/${idOf(grant)}.grant`,
    text: `${grant.paths.directory}\n${grant.paths.repository ?? ""}\n`,
  })),
];

/** Authorizes the keys of these grants, and revokes all other replication keys. */
export async function authorizeReplication(connection: Connection, grants: readonly Grant[]): Promise<void> {
  const lines = grants.flatMap((grant) => {
    const command = asRoot(connection.user, ["bash", `${directory}/replica-access.sh`, idOf(grant)]).join(
      " ",
    );
    return grant.keys.map(
      (key) => `restrict,command="${command} \\"$SSH_ORIGINAL_COMMAND\\"" ${key} flotilla-replication`,
    );
  });
  await runScript(connection, {
    shell: "sh",
    text: shellScript("features/datasets/scripts/authorize-replication.sh"),
    isPiped: true,
    args: lines,
    asUser: true,
    failure: {
      code: "replication-keys",
      message: (stderr) => `cannot update authorized_keys: ${stderr.trim()}`,
    },
  });
}
