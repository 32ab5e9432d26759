// Work on a user's text can take any time, for example inside a regular expression. This file interrupts such work.

import { createContext, Script } from "node:vm";

const context = createContext({});
const script = new Script("work()");

/** The pending cleanups of `withCleanup`, the innermost last. */
const cleanups: (() => void)[] = [];

/**
 * Runs synchronous work for at most `limitMs` of CPU time, and then throws the result of `exceeded`. The timeout of vm is
 * wall-clock time, so a run that a busy host has starved of CPU is repeated for the remaining CPU time. The work must
 * therefore be safe to interrupt and to repeat. Only this thread's time counts: V8 compiles new code on others, which can
 * take longer than the work itself.
 */
export function withinCpuTime<Result>(limitMs: number, work: () => Result, exceeded: () => Error): Result {
  const depth = cleanups.length;
  let remainingMs = limitMs;
  for (let timeout = limitMs; remainingMs > 0;) {
    const before = process.threadCpuUsage();
    try {
      return script.runInContext(Object.assign(context, { work }), { timeout: Math.ceil(timeout) });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ERR_SCRIPT_EXECUTION_TIMEOUT") throw error;

      const { user, system } = process.threadCpuUsage(before);
      const usedMs = (user + system) / 1000;
      remainingMs -= usedMs;
      timeout *= Math.min(4, remainingMs / usedMs);
      while (cleanups.length > depth) cleanups.pop()?.();
    } finally {
      // The context would keep the input in memory.
      context.work = undefined;
    }
  }

  throw exceeded();
}

/** Like `try` with `finally`, which an interruption skips. `cleanUp` may itself be interrupted, and then runs again. */
export function withCleanup<Result>(work: () => Result, cleanUp: () => void): Result {
  const depth = cleanups.push(cleanUp) - 1;
  try {
    return work();
  } finally {
    cleanUp();
    cleanups.length = depth;
  }
}
