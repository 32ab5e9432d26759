// Two helpers for the web UI's own requests. `ask` shows a confirmation dialog for a change, and reports its result.
// `fetched` loads the answer to a read that the streams do not carry, and caches it between redraws.

import type { VNode } from "preact";
import type { ViewContext } from "./actions.ts";
import { type Children, h } from "./pieces.ts";
import { describeFailure, get } from "./requests.ts";

/** The confirmation dialog for a change. */
export interface Question {
  readonly title: string;
  /** Called on each redraw, because it may show data that is still being fetched. */
  readonly what: () => Children;
  readonly button: string;
  /** Requests the change, waits for its outcome, and returns a message for the user. */
  readonly run: () => Promise<string>;
}

/** How long the message is shown after a change. */
const DONE_MS = 8_000;

interface Asked {
  readonly question: Question;
  readonly isRunning: boolean;
  readonly problem: string;
}

let asked: Asked | undefined;
let redraw = (): void => {};

/** The message about the latest change. */
let done = "";

export const lastChange = (): string => done;

export function ask(question: Question, redrawAll: () => void): void {
  redraw = redrawAll;
  done = "";
  set({ question, isRunning: false, problem: "" });
}

function set(next: Asked | undefined): void {
  asked = next;
  redraw();
}

function tellDone(words: string): void {
  done = words;
  setTimeout(() => {
    if (done === words) done = "";
    redraw();
  }, DONE_MS);
}

async function run(question: Question): Promise<void> {
  set({ question, isRunning: true, problem: "" });
  try {
    tellDone(await question.run());
    set(asked?.question === question ? undefined : asked);
  } catch (error) {
    set({ question, isRunning: false, problem: describeFailure(error) });
  }
}

export function dialog(): VNode | null {
  if (!asked) return null;

  const { question, isRunning, problem } = asked;
  return h(
    "dialog",
    { key: "dialog", "aria-labelledby": "question", onclose: () => asked && set(undefined) },
    h(
      "form",
      {
        method: "dialog",
        onsubmit: (event) => {
          event.preventDefault();
          if (!isRunning) void run(question);
        },
      },
      h("h2", { id: "question" }, question.title),
      h("div", {}, question.what()),
      problem === "" ? null : h("p", { class: "problem", role: "alert" }, problem),
      h(
        "div",
        { class: "buttons" },
        h(
          "button",
          { type: "button", onclick: () => set(undefined) },
          isRunning || problem ? "Close" : "Cancel",
        ),
        h(
          "button",
          { type: "submit", class: "main", disabled: isRunning },
          isRunning ? "Working…" : question.button,
        ),
      ),
    ),
  );
}

/** The state of a request. */
export type Fetched<T> = { readonly again: () => void } & (
  | { readonly kind: "waiting" }
  | { readonly kind: "here"; readonly value: T }
  | { readonly kind: "failed"; readonly problem: string }
);

interface Entry {
  stamp: string | undefined;
  answer: Fetched<unknown>;
  isPending: boolean;
  usedMs: number;
}

const entries = new Map<string, Entry>();

/** An answer that has not been drawn for this long may be out of date. */
const UNUSED_MS = 3_000;
const POLL_MS = 10_000;

/** Fetches a path once for each stamp. The previous answer is returned until the new one arrives. */
export function fetched<T>({ redraw }: ViewContext, path: string, stamp: string): Fetched<T> {
  const usedMs = performance.now();
  for (const [key, other] of entries) if (usedMs - other.usedMs > UNUSED_MS) entries.delete(key);

  const again = (): void => {
    entries.delete(path);
    redraw();
  };

  const entry: Entry = entries.get(path) ?? {
    stamp: undefined,
    answer: { kind: "waiting", again },
    isPending: false,
    usedMs,
  };
  entries.set(path, Object.assign(entry, { usedMs }));

  if (entry.stamp !== stamp && !entry.isPending) {
    const keep = (answer: Fetched<unknown>): void => {
      Object.assign(entry, { answer, isPending: false });
      redraw();
    };

    Object.assign(entry, { stamp, isPending: true });
    get(path).then(
      (value) => keep({ kind: "here", value, again }),
      (error) => keep({ kind: "failed", problem: describeFailure(error), again }),
    );
  }

  return entry.answer as Fetched<T>;
}

/** Like `fetched`, but also asks again at intervals. */
export const polled = <T>(context: ViewContext, path: string, stamp = ""): Fetched<T> =>
  fetched(context, path, `${stamp} ${Math.floor(performance.now() / POLL_MS)}`);

export const waitingWords = (answer: Fetched<unknown>): VNode =>
  answer.kind === "failed"
    ? h(
        "p",
        { role: "alert" },
        answer.problem,
        " ",
        h("button", { type: "button", onclick: answer.again }, "Try again"),
      )
    : h("p", { class: "soft" }, "Loading…");
