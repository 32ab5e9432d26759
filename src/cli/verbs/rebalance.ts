import type { Command } from "commander";
import type { RebalanceAnswer } from "../../api/contract/rebalance.ts";
import { FlotillaError } from "../../error.ts";
import { atLeast, type DataLossOptions, dataLossOption, timeoutMsOf } from "../arguments/change-options.ts";
import { tellOnInterrupt } from "../interruption.ts";
import { callMachine } from "../output/machine-name.ts";
import { confirm, print, tell } from "../output/terminal.ts";
import { openSession } from "../session.ts";
import { arrive } from "./move.ts";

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
  const { moves, dataLoss = [] } = await session.client.rebalance(options.maxMoves, acceptDataLoss);
  for (const loss of dataLoss)
    tell(`Warning: ${loss}${acceptDataLoss ? "" : "; it moves only with --accept-data-loss"}`);
  if (options.json) print(JSON.stringify(moves, null, 2));
  else if (moves.length === 0)
    print(
      dataLoss.length > 0
        ? "Nothing to move without data loss"
        : "Nothing to move: the machines are used evenly",
    );
  else for (const move of moves) print(describe(move));
  if (options.dryRun || moves.length === 0) return;
  if (!options.yes && !(await confirm(`Move ${moves.length} groups`, session.signal)))
    throw new FlotillaError("not-confirmed", "nothing was moved", {
      hint: "answer yes on the terminal, or give --yes; --dry-run shows the plan alone",
    });
  const timeoutMs = timeoutMsOf(options);
  for (const { units, to } of moves) {
    const [name = ""] = units;
    const moved = await session.client.move({ name, machine: to.id, acceptDataLoss });
    await tellOnInterrupt(`move of ${name} goes on, and no other follows`, arrive(session, moved, timeoutMs));
    if (!options.json) print(`Moved ${units.join(", ")} to ${callMachine(to)}`);
  }
}

const describe = ({ units, from, to, reason }: Relocation): string =>
  `${units.join(", ")}: ${callMachine(from)} -> ${callMachine(to)} (${reason})`;

export function define(command: Command): void {
  command
    .option("--dry-run", "print which group would move from where to where, and why")
    .option("-y, --yes", "move them without asking")
    .option("--max-moves <n>", "move at most n groups", atLeast(1), 10)
    .option("--timeout <seconds>", "how long each move may take", atLeast(0))
    .addOption(dataLossOption())
    .option("--json", "print the plan as a JSON array")
    .addHelpText(
      "after",
      "\nUnits are spread as their SpreadBy= asks, then each machine gets about as many. Groups move one after the\n" +
        "other, as with flotillactl move; the first one that does not run where it was moved to ends it.",
    )
    .action(rebalance);
}
