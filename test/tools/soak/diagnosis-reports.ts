// What `ps` and `logs` must say about a database that clients can use.
import { persisting } from "./persisting.ts";
import { LAG_S } from "./rules.ts";
import { isReplicated } from "./setup.ts";
import type { Site } from "./site.ts";

export async function judgeDiagnosis({ operator, report, database, setup }: Site) {
  // For the Compose setup, this is the project's name.
  const name = isReplicated(setup) ? "db@*" : "db";
  const problem = await persisting(LAG_S, async () => {
    const askedMs = Date.now();
    const ps = await operator.ask("ps", "--json", name);

    // Only Redis is certain to write a line at each start.
    const logs =
      setup.engine === "redis" &&
      !isReplicated(setup) &&
      (await operator.ask("logs", "--json", "--lines=1000", name));

    // An interrupted command may have begun a move that stops the database only now.
    if (!database.hasWrittenSince(askedMs)) return undefined;

    const running = JSON.parse(ps.stdout || "[]").find(({ state }) => state === "running");
    if (!running) return `ps shows no running service: ${ps.stdout}${ps.stderr}`;
    if (logs && !logs.stdout.includes(`"machine":"${running.machine}"`)) {
      return `logs has no line from ${running.machineName}: ${logs.stderr}`;
    }

    return undefined;
  });

  if (problem) report("false_reports", `the database accepts writes, but ${problem}`);
}
