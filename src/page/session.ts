// A button runs the code of its command. This file gives that code a client, and takes the place of its terminal (see
// build/bundle-page.mjs).

import { clientOver } from "../api/client/client.ts";
import { type Call, isTransient } from "../api/client/sender.ts";
import type { Session } from "../cli/session.ts";
import { type Clock, sleep, systemClock } from "../util/clock.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import { ANSWER_MS, pause, send } from "./requests.ts";

/** What a command has printed. */
export interface Report {
  readonly lines: string[];
  hasNotes?: boolean;
  progress?: string | undefined;
}

/** The report of the command that is running. Each command resumes only from its own clock, which sets this. */
let current: Report;

export const print = (line: string): unknown => current.lines.push(line);
export const showProgress = (text?: string): unknown => (current.progress = text);
export function logProgress(): void {}
export const uninterruptible = (session: Session): Session => session;

export function tell(line: string): void {
  current.hasNotes = true;
  print(line);
}

/** A repetition has the same key, so the cluster answers it without applying the change again. */
async function sendUntilAnswered({ method, path, body, ...call }: Call): Promise<string> {
  const headers = {
    "Content-Type": "application/json",
    "Idempotency-Key": call.key ?? crypto.randomUUID(),
    Prefer: call.prefer ?? "",
  };

  for (const endMs = Date.now() + ANSWER_MS; ;) {
    try {
      const signal = AbortSignal.timeout(ANSWER_MS + (call.serverWaitMs ?? 0));
      return await (await send(path, { method, headers, body: JSON.stringify(body), signal })).text();
    } catch (error) {
      const isAnswer = error instanceof FlotillaError && error.code !== "answer-malformed";
      if (isAnswer && !isTransient(error, true)) throw error;

      await pause(500);
      if (Date.now() < endMs) continue;

      throw new FlotillaError("endpoint-lost", `the outcome is unknown: ${describeError(error)}`, {
        hint: "the request may have arrived; check the state before you repeat it",
      });
    }
  }
}

export function sessionFor(report: Report, redraw: () => void): Session {
  const resume = (): void => {
    current = report;
    redraw();
  };

  const clock: Clock = {
    ...systemClock,
    after: (delayMs, run) =>
      systemClock.after(delayMs, () => {
        resume();
        run();
      }),
  };

  const send = (call: Call) => sendUntilAnswered(call).finally(() => sleep(clock, 0));
  const client = clientOver({ send, stream: async (call) => call.onChunk?.(await send(call)) });

  // A long poll would keep one of the six connections that all tabs share.
  const units: typeof client.units = (query) =>
    client.units({ ...query, waitSeconds: Math.min(1, query?.waitSeconds ?? 0) });

  resume();
  return { client: { ...client, units }, clock, signal: new AbortController().signal } as Session;
}
