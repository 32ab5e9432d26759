// Reports as a problem of the cluster each process that uses a unit's name, data or ports from outside the unit.

import { type Problem, problem } from "../../api/contract/problem.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { describeEscapes, ESCAPE_HINT } from "./state.ts";

export function* escapeProblems(units: readonly UnitView[]): Generator<Problem> {
  for (const { name: unit, machine, escapes = [] } of units) {
    const runs = escapes.flatMap(({ secondRunOn, claim, pid }) =>
      secondRunOn ? `${pid === 0 ? "a unit" : `process ${pid}`} on ${secondRunOn}, from ${claim}` : [],
    );

    if (runs.length > 0) {
      yield problem("process-escaped", "is exclusive, but also runs outside the cluster", {
        unit,
        detail: `${runs.join("; ")}; stop one of them, and see docs/guides/adopt-and-leave.md`,
      });
    } else if (escapes.length > 0) {
      yield problem("process-escaped", "shares its data or port with a process outside it", {
        unit,
        machine: machine ?? undefined,
        detail: `${describeEscapes(escapes)}; ${ESCAPE_HINT}`,
      });
    }
  }
}
