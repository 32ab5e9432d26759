// Files keep their numeric owner when they move to another machine. This file warns if the packages that bootstrap
// installs give the same user different IDs on the machines.

import type { Connection } from "../core/machine/ssh/ssh.ts";
import { runShell } from "./operations.ts";
import type { Run } from "./run.ts";

export type UserIds = ReadonlyMap<string, string>;

/** A machine's local users, before and after the installation of packages. */
interface MachineUsers {
  readonly name: string;
  readonly before: UserIds;
  readonly after: UserIds;
}

export async function readUserIds(connection: Connection): Promise<UserIds> {
  const text = await runShell(connection, "cut -d: -f1,3 /etc/passwd");
  return new Map([...text.matchAll(/^(.+):(\d+)$/gm)].map(([, user = "", uid = ""]) => [user, uid]));
}

/** A package gives its user the next free uid, which depends on what was installed before. */
export function warnOfDifferingUids(report: Run["report"], machines: readonly MachineUsers[]): void {
  const reported = new Set<string>();
  for (const { name, before, after } of machines) {
    for (const [user, uid] of after) {
      if (before.has(user) || reported.has(user)) continue;

      const others = machines
        .filter((other) => (other.after.get(user) ?? uid) !== uid)
        .map((other) => `${other.after.get(user)} on ${other.name}`);
      if (others.length === 0) continue;

      reported.add(user);
      report.warn(name, {
        message: `the new user ${user} has uid ${uid}, but ${others.join(", ")}`,
        hint: "files in a directory of Data= keep their owners by name; on shared storage, give the user the same uid everywhere",
      });
    }
  }
}
