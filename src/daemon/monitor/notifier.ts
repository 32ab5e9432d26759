import { z } from "zod";
import { findProblems, noQuorum } from "../../api/contract/health.ts";
import type { Leading } from "../../api/routes/leading.ts";
import { inTurns } from "../../api/routes/leading.ts";
import { viewCluster } from "../../api/views/cluster.ts";
import type { Replica } from "../../core/cluster/apply.ts";
import type { Consensus } from "../../core/raft/consensus.ts";
import type { Disk } from "../../core/raft/disk.ts";
import type { Clock } from "../../util/clock.ts";
import { describeError } from "../../util/error.ts";
import type { Log } from "../../util/log.ts";
import type { Config } from "../config.ts";
import { createProblemTracker } from "./notifications.ts";
import { createOutbox, type Outbox } from "./outbox.ts";
import { postWebhook } from "./webhook.ts";

export interface NotifierOptions {
  readonly consensus: Consensus;
  readonly replica: Replica;
  readonly clock: Clock;
  readonly log: Log;
  leading(): Leading | undefined;
}

export interface Notifier extends Pick<Outbox, "skipTo" | "report"> {
  /** Evaluates the health of the cluster, and sends the notifications that are due. */
  check(): Promise<void>;
  /** Stores the position of the outbox, so that a restart repeats no old events. */
  save(): Promise<void>;
}

export const progressFile = "webhook.json";
const progressSchema = z.object({ sinceMs: z.number(), notifiedUpTo: z.string() });

export async function openNotifier(
  webhook: NonNullable<Config["webhook"]>,
  disk: Disk,
  { consensus, replica, clock, log, leading }: NotifierOptions,
): Promise<Notifier> {
  const stored = await readProgress(disk, log);
  const sinceMs = stored?.sinceMs ?? clock.wall();
  let saved = stored?.notifiedUpTo;
  const track = createProblemTracker(consensus.id);
  const outbox = createOutbox({
    state: replica.state,
    clock,
    log,
    sinceMs,
    post: (batch) => postWebhook(webhook, consensus.id, batch),
  });
  outbox.skipTo(saved);
  return {
    skipTo: outbox.skipTo,
    report: outbox.report,
    check: async () => {
      const here = leading();
      const { leader, voters } = consensus.status();
      // A new member has no leader until it has been added to the cluster.
      const quorum = leader === undefined && voters.includes(consensus.id) ? [noQuorum] : [];
      const problems = here ? findProblems(await inTurns(viewCluster(here))) : quorum;
      outbox.add(track(problems, here !== undefined, clock.now(), clock.wall()));
      // A slow receiver must not delay the next check.
      void outbox.flush(here !== undefined);
    },
    save: async () => {
      const { notifiedUpTo } = outbox.report();
      if (notifiedUpTo === saved) return;
      await disk.replace(progressFile, Buffer.from(JSON.stringify({ sinceMs, notifiedUpTo })));
      saved = notifiedUpTo;
    },
  };
}

async function readProgress(disk: Disk, log: Log): Promise<z.infer<typeof progressSchema> | undefined> {
  try {
    const content = await disk.read(progressFile);
    return content && progressSchema.parse(JSON.parse(content.toString()));
  } catch (error) {
    log(
      "warning",
      `cannot read ${progressFile}, so earlier events will not be sent: ${describeError(error)}`,
    );
    return undefined;
  }
}
