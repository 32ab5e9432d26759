// `flotillactl rebalance` asks the cluster to spread its units more evenly, for example after a machine was added, and
// prints the moves with their reasons.

import type { Command } from "commander";
import { plural } from "../../../api/contract/words.ts";
import {
  atLeast,
  type DataLossOptions,
  dataLossOption,
  timeoutMsOf,
} from "../../../cli/arguments/change-options.ts";
import { spanIn } from "../../../cli/arguments/span.ts";
import { arrive, requestMove } from "../../../cli/commands/move.ts";
import { tellIfUnfinished } from "../../../cli/exit.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { print, printJson, requireConsent, tell } from "../../../cli/output/terminal.ts";
import { openSession } from "../../../cli/session.ts";
import { tellingOtherStops } from "../../../cli/units/other-stops.ts";
import { withoutDerived } from "../../datasets/options/data.ts";
import type { RebalanceAnswer } from "../routes.ts";

interface Options extends DataLossOptions {
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly json?: boolean;
  readonly maxMoves: number;
  readonly timeout?: number;
}

type Relocation = RebalanceAnswer["moves"][number];

async function rebalance(options: Options, command: Command): Promise<void> {
  const session = await openSession(command);
  const { acceptDataLoss } = options;
  const { moves, dataLoss = [] } = await session.client.call("GET /v1/rebalance", {
    query: { max: options.maxMoves, acceptDataLoss: acceptDataLoss || undefined },
  });

  for (const loss of dataLoss) {
    tell(`Warning: ${loss}${acceptDataLoss ? "" : "; use --accept-data-loss to move it anyway"}`);
  }

  if (options.json) {
    printJson(moves);
  } else if (moves.length === 0) {
    print(
      dataLoss.length > 0 ? "Nothing to move without data loss" : "Nothing to move: the cluster is balanced",
    );
  } else {
    for (const move of moves) print(describe(move));
  }

  if (options.dryRun || moves.length === 0) return;

  await requireConsent(`Move ${plural(moves.length, "group")}`, options.yes, session.signal, {
    message: "nothing was moved",
    advice: "use --dry-run to see the plan",
  });

  const timeoutMs = timeoutMsOf(options);
  for (const { units: group, to } of moves) {
    const units = withoutDerived(group);
    const [name = ""] = units;
    await tellingOtherStops(session.client, async () => {
      const moved = await requestMove(session, { name, machine: to.id, acceptDataLoss }, options);
      await tellIfUnfinished(
        `the move of ${name} continues in the background; the remaining moves are canceled`,
        arrive(session, moved, timeoutMs),
      );
    });

    if (!options.json) print(`Moved ${units.join(", ")} to ${callMachine(to)}`);
  }
}

const describe = ({ units, from, to, reason }: Relocation): string =>
  `${withoutDerived(units).join(", ")}: ${callMachine(from)} -> ${callMachine(to)} (${reason})`;

export function define(command: Command): void {
  command
    .option("--dry-run", "show the planned moves without making them")
    .option("-y, --yes", "do not ask for confirmation")
    .option("--max-moves <n>", "move at most n groups", atLeast(1), 10)
    .option("--timeout <seconds>", "timeout for each move", spanIn("seconds", 0))
    .addOption(dataLossOption())
    .option("--json", "print the plan as a JSON array")
    .addHelpText(
      "after",
      `
Spreads the instances of each template over the machines, or according to
SpreadBy=, then evens out the number of units per machine. Groups are moved one
at a time, as with flotillactl move. The command stops at the first move that
fails.`,
    )
    .action(rebalance);
}
