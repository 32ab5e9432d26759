// The Raft engine must be driven from one place, one input at a time. This loop feeds it clock ticks, messages and
// proposals, and after each turn has ready.ts do the resulting I/O. It pauses during long work, so that heartbeats are
// still sent.

import { every, sleep } from "../../util/clock.ts";
import { describeError, FlotillaError, hasCode } from "../../util/error.ts";
import { isFormatUnknown } from "../format.ts";
import { Message, MessageType, quietTicks, roleOf } from "./engine.ts";
import type { MemberOptions } from "./member.ts";
import { duePromotion } from "./member-changes.ts";
import { type Core, compact, handleReady } from "./ready.ts";
import { stepChecked } from "./stale-log.ts";
import { createTicker } from "./ticker.ts";

/** Everything that happens to the engine happens here, one thing at a time. */
export interface Loop {
  /** Starts a turn, if none is under way. */
  wake(): void;
  receive(message: Message): void;
  /** Runs `task` between two turns of the engine. */
  ask<T>(task: () => T): Promise<T>;
  /** Stops the member. It sends, saves and answers nothing after that. */
  stop(error: FlotillaError): Promise<void>;
}

/** After so many milliseconds the engine pauses for the clock and the network. */
const turnMs = 20;

/** The log has secrets that the state has dropped, and that of a quiet cluster would take months to be compacted for its size. */
const COMPACTION_MS = 30 * 60_000;

// Raft repeats what is lost; memory is not.
const maxWaitingMessages = 4096;

export function startLoop(
  core: Core,
  { log, onFatal, slowdown }: Pick<MemberOptions, "log" | "onFatal" | "slowdown">,
  tickMs: number,
): Loop {
  const { clock } = core;
  let tasks: (() => void)[] = [];
  let waitingMessages = 0;
  let lastSlowdown = slowdown?.();
  let isRunning = false;
  let isCompactionDue = false;
  let onIdle = () => {};

  const stopCompacting = every(clock, COMPACTION_MS, () => {
    // A member that is still joining has no state to save.
    isCompactionDue = core.applied > 0 && core.log.size().added !== 0;
    wake();
  });

  const halt = (error: FlotillaError) => {
    core.stopped ??= error;
    ticker.cancel();
    stopCompacting();
    core.proposals.close(error);
    core.reads.abandon(error);
  };

  const tick = () => {
    if (slowdown?.() !== lastSlowdown) core.node.raft.resetRandomizedElectionTimeout();
    lastSlowdown = slowdown?.();
    core.node.tick();
    takeLeave(core);
    promoteWhenDue(core, log);
  };

  const ticker = createTicker(clock, tickMs, tick, () => {
    tasks.push(tick);
    wake();
  });

  // A leader that is alone sends no heartbeats. Ticks that a slow disk delayed are not repeated, because they would start a
  // needless election: besides the quiet ones, there is at most one between two turns of the engine.
  const armTick = () => {
    const isAlone = roleOf(core.node) === "leader" && core.node.raft.prs.progress.size === 1;
    if (!core.stopped && !isAlone) ticker.arm(quietTicks(core.node));
  };

  const runTasks = () => {
    ticker.catchUp();

    while (tasks.length > 0) {
      const due = tasks;
      tasks = [];
      waitingMessages = 0;
      for (const task of due) task();
    }

    core.proposals.flush();
    core.reads.flush();
  };

  const run = async () => {
    let turnEndsMs = clock.now() + turnMs;
    try {
      while (!core.stopped) {
        if (clock.now() > turnEndsMs) {
          await sleep(clock, 0);
          turnEndsMs = clock.now() + turnMs;
        }

        runTasks();
        armTick();
        const hasReady = core.node.hasReady();
        if (hasReady) {
          await handleReady(core, core.node.ready());
          takeLeave(core);
        }

        if (isCompactionDue && !core.stopped) {
          isCompactionDue = false;
          await compact(core);
        } else if (!hasReady) {
          break;
        }
      }
    } catch (cause) {
      halt(failed(cause));
      onFatal(failed(cause));
    }

    isRunning = false;
    onIdle();
  };

  const wake = () => {
    if (isRunning || core.stopped) return;
    isRunning = true;
    queueMicrotask(run);
  };

  return {
    wake,
    receive: (message) => {
      if (waitingMessages >= maxWaitingMessages) return;

      waitingMessages++;
      tasks.push(() => stepChecked(core, message));
      wake();
    },
    ask: (task) =>
      new Promise((resolve, reject) => {
        if (core.stopped) return reject(core.stopped);

        tasks.push(() => {
          try {
            resolve(task());
          } catch (error) {
            reject(error);
          }
        });

        wake();
      }),
    stop: async (error) => {
      halt(error);
      if (isRunning) await new Promise<void>((resolve) => (onIdle = resolve));
    },
  };
}

function promoteWhenDue(core: Core, log: MemberOptions["log"]): void {
  const promotion = duePromotion(core);
  if (!promotion) return;

  core.proposals
    .add(promotion)
    .catch((error) => log("info", `could not promote a learner: ${describeError(error)}`));
}

/**
 * A removed member stops only when another member confirms the removal: until then the others may need its vote. This message
 * answers no question and changes nothing, but the others reply that the member was removed.
 */
function takeLeave({ node, membership, transport, stopped }: Core): void {
  const { id: from, term } = node.raft;
  if (stopped || !membership.isRemoved(from)) return;

  for (const to of membership.addresses().keys()) {
    transport.send(new Message({ type: MessageType.MsgHeartbeatResp, to, from, term }));
  }
}

function failed(cause: unknown): FlotillaError {
  if (isFormatUnknown(cause) || hasCode(cause, "log-stale")) return cause;

  return new FlotillaError(
    "member-failed",
    "the member stopped because the state of its last write is unknown",
    { cause },
  );
}
