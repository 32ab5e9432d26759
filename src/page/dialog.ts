// Two helpers for the web UI's own requests. `ask` shows a confirmation dialog for a change, and reports its result.
// `fetched` loads the answer to a read that the streams do not carry, and caches it between redraws.

import type { VNode } from "preact";
import type { ViewContext } from "./actions.ts";
import { type Children, h } from "./pieces.ts";
import { Refused, send } from "./requests.ts";

/** The confirmation dialog for a change. */
export interface Question {
  readonly title: string;
  /** Called on each redraw, because it may show data that is still being fetched. */
  readonly what: () => Children;
  readonly button: string;
  /** Requests the change, and returns a message for the user. */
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
    set(undefined);
  } catch (error) {
    const hint = error instanceof Refused && error.hint ? ` ${error.hint}` : "";
    set({ question, isRunning: false, problem: `${(error as Error).message}.${hint}` });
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
        h("button", { type: "button", onclick: () => set(undefined) }, "Cancel"),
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

/** Few answers are cached, because a page shows few at once. */
const ANSWERS_MAX = 8;
const answers = new Map<string, { readonly stamp: string; readonly answer: Fetched<never> }>();

/** Fetches a path once for each stamp. The previous answer is returned until the new one arrives. */
export function fetched<T>(context: ViewContext, path: string, stamp: string): Fetched<T> {
  const known = answers.get(path);
  if (known?.stamp === stamp) return known.answer;

  const again = () => {
    answers.delete(path);
    context.redraw();
  };

  const keep = (answer: Fetched<unknown>): void => {
    answers.set(path, { stamp, answer: answer as Fetched<never> });
    for (const oldest of answers.keys()) if (answers.size > ANSWERS_MAX) answers.delete(oldest);
  };

  keep(known?.answer.kind === "here" ? known.answer : { kind: "waiting", again });
  send(path)
    .then((response) =>
      response.headers.get("Content-Type")?.startsWith("application/json")
        ? response.json()
        : response.text(),
    )
    .then((value) => keep({ kind: "here", value, again }))
    .catch((error: Error) => keep({ kind: "failed", problem: error.message, again }))
    .finally(context.redraw);

  return answers.get(path)?.answer ?? { kind: "waiting", again };
}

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
