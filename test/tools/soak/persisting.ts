import { setTimeout as sleep } from "node:timers/promises";

/** Repeats `check` until it finds no problem. Returns the problem that remains after `seconds`. */
export async function persisting(seconds: number, check: () => Promise<string | undefined>) {
  const end = Date.now() + seconds * 1000;
  for (;;) {
    const problem = await check();
    if (problem === undefined || Date.now() > end) return problem;
    await sleep(500);
  }
}
