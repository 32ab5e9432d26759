// Up to 0.9.0, only the first command of an Exec line was examined for effects that outlive the unit. The fence now covers all of
// them, also in stored units, whose authors never saw the warning of a submission. An upgrade therefore prints it.

import type { Client } from "../api/client/client.ts";
import { parseKnown } from "../api/client/known-unit.ts";
import type { UnitView } from "../api/contract/unit.ts";
import { describeOutsider } from "../core/lease/outsiders.ts";
import { splitCommands } from "../core/unit/exec-line.ts";
import { parseWithDropIns } from "../core/unit/file.ts";
import { describeError } from "../util/error.ts";
import type { Run } from "./run.ts";

const SETUP_WARNING =
  "if its lease expires and its stop commands do not succeed in time, the machine reboots";

export async function warnOfChainedCommands(run: Run, client: Client): Promise<void> {
  try {
    const { units } = await client.units({ text: true });
    for (const unit of units.filter(({ isExclusive, isDestroyed }) => isExclusive && !isDestroyed)) {
      for (const warning of warningsOf(unit)) {
        run.report.warn("cluster", {
          message: `${unit.name}: ${warning}`,
          hint: "since 0.10.0 this also applies to the commands after a ';' in an Exec line; if the cluster is older, correct the unit before you upgrade",
        });
      }
    }
  } catch (error) {
    run.signal.throwIfAborted();
    run.report.warn("cluster", {
      message: `cannot check the Exec lines of exclusive units: ${describeError(error)}`,
    });
  }
}

function warningsOf(unit: UnitView): string[] {
  const { name, text, attachments, outsiders, setup } = parseKnown(unit);
  const { lines } = parseWithDropIns(name, text, name, attachments);

  const isChained = ({ line }: { readonly line: number }): boolean =>
    splitCommands(lines.get(line)?.value ?? "").length > 1;

  return [
    ...outsiders.filter(isChained).flatMap((outsider) => describeOutsider(outsider) ?? []),
    ...(setup && isChained(setup) ? [SETUP_WARNING] : []),
  ];
}
