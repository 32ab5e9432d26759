import type { Command } from "commander";
import { processStatus } from "../../../api/contract/health/units.ts";
import { journalTailOf } from "../../../cli/journal/journal-tail.ts";
import { print } from "../../../cli/output/terminal.ts";
import { openSession } from "../../../cli/session.ts";
import { selectUnit } from "../../../cli/units/selection.ts";
import { explain, telling } from "./why-report.ts";

async function why(given: string, { json }: { readonly json?: boolean }, self: Command): Promise<void> {
  const session = await openSession(self);
  const { name } = await selectUnit(session.client, given);
  const answer = await session.client.call("GET /v1/units/:name/why", { path: { name } });
  if (json) return print(JSON.stringify(answer, null, 2));
  const seen = telling(answer.unit);
  const journal =
    seen && processStatus(seen).state === "failed" ? await journalTailOf(session, name, seen.machine.id) : [];
  print(explain(answer, journal, session.clock.wall()).join("\n"));
}

export function define(command: Command): void {
  command
    .argument("<unit>", "unit name, or a quoted glob pattern that matches one unit")
    .option("--json", "print the result as JSON")
    .action(why);
}
