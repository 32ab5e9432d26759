// Searches a machine for escapes: processes that use the data or ports of an exclusive unit from outside its cgroup, so
// that stopping the unit would not end them. The controller asks for the search.

import { claimLine, escapeFunctions, hasClaims } from "../../core/lease/claims.ts";
import { runDirectory } from "../../core/lease/paths.ts";
import type { BindOperation } from "../../core/machine/link.ts";
import { runScript } from "../../core/machine/script.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../core/reconcile/hooks.ts";
import { FlotillaError } from "../../util/error.ts";
import { claimsOf } from "./decisions.ts";
import { describeEscapes, ESCAPE_HINT, type Escape } from "./state.ts";

const LIMIT_S = 15;

async function findEscapes(connection: Connection, units: readonly string[]): Promise<Escape[]> {
  const { stdout } = await runScript(connection, {
    shell: "bash",
    text: `D=${runDirectory} ${escapeFunctions()}\nfind_escapes "$@" </dev/null`,
    // sudo would log the whole script at each search.
    isPiped: true,
    args: ["--", ...units],
    limitMs: LIMIT_S * 1_000,
    failure: {
      code: "unit-outside",
      message: (stderr) => `cannot search for processes outside their units: ${stderr}`,
    },
  });

  return [...new Set(stdout.split("\n"))].filter(Boolean).map((line) => {
    const [unit = "", pid, cgroup = "", ...claim] = line.split(" ");
    return { unit, pid: Number(pid), cgroup, claim: claim.join(" ") };
  });
}

const operations = (bind: BindOperation) => ({ findEscapes: bind(findEscapes, 2) });

declare module "../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  extendUnit: ({ catalog }, { name }) => ({ additions: claimsOf(catalog, name).map(claimLine) }),
  confirmStop: async (link, unit, dropIn) => {
    // A mount that is in use cannot stop, and the session looks for it in other namespaces.
    if (unit.endsWith(".mount") || !hasClaims(dropIn)) return;

    const escapes = await link.findEscapes([unit]);
    if (escapes.length > 0) {
      throw new FlotillaError("unit-outside", `the unit has stopped, but ${describeEscapes(escapes)}`, {
        at: unit,
        hint: ESCAPE_HINT,
      });
    }
  },
};
