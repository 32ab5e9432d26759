// A failover costs either writes or speed, and waiting costs availability. `flotillactl init` leaves that choice to the
// user, and asks for it here unless the options have made it.

import type { Draft } from "../../bootstrap/init/draft.ts";
import type { StorageMethod } from "../../features/containers/state.ts";
import { usualLossLimit } from "../../features/datasets/setup/loss-limit.ts";
import { askFor, tell } from "../output/terminal.ts";

export type FailoverChoice = Pick<Draft, "isSync" | "maxDataLoss">;

export interface FailoverOptions {
  readonly storage?: StorageMethod;
  readonly maxDataLoss?: string;
  readonly yes?: boolean;
}

const answers: readonly (FailoverChoice & { readonly text: string })[] = [
  {
    isSync: true,
    text: "Fail over without loss. The data are on synchronous volumes, so each commit waits for a second machine.",
  },
  {
    isSync: false,
    maxDataLoss: usualLossLimit,
    text: "Fail over from the last copy. This loses up to five minutes of writes, usually seconds.",
  },
  {
    isSync: false,
    maxDataLoss: "0",
    text: "Wait until the machine returns, or until you accept the loss with one command.",
  },
];

/** Without a terminal, or with --yes, nobody has agreed to a loss. */
export async function chooseFailover(
  { storage, maxDataLoss, yes }: FailoverOptions,
  cluster: { readonly hasStandby: boolean; readonly canSync: boolean },
  signal: AbortSignal,
): Promise<FailoverChoice> {
  const given = { isSync: storage === "sync", maxDataLoss };
  const isChosen = given.isSync || maxDataLoss !== undefined;
  if (isChosen || yes || !cluster.hasStandby || !process.stdin.isTTY) return given;

  const offered = answers.filter(({ isSync }) => !isSync || (cluster.canSync && storage === undefined));
  tell("What should a service with data do when its machine dies?");
  for (const [index, { text }] of offered.entries()) tell(`  ${index + 1}. ${text}`);

  for (;;) {
    const choice = offered[Number(await askFor(`Choose 1 to ${offered.length}`, signal)) - 1];
    if (choice) return choice;
  }
}
