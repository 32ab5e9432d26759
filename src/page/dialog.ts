// Two helpers for the web UI's own requests. `ask` shows a confirmation dialog for a change, and reports its result.
// `fetched` loads the answer to a read that the streams do not carry, and caches it between redraws.

import type { VNode } from "preact";
import type { Session } from "../cli/session.ts";
import type { ViewContext } from "./actions.ts";
import { type Children, h } from "./pieces.ts";
import { describeFailure, get } from "./requests.ts";
import { type Report, sessionFor } from "./session.ts";

/** The confirmation dialog for a change. */
export interface Question {
  readonly title: string;
  /** Called on each redraw, because it may show data that is still being fetched. */
  readonly what: () => Children;
  readonly button: string;
  /** What the question takes for granted, such as the unit's machine. */
  readonly basis?: string;
  readonly run: (session: Session) => Promise<unknown>;
}

interface Action extends Question, Report {
  state: "asked" | "running" | "over";
  problem?: string;
}

/** How long a plain success is shown. */
const DONE_MS = 8_000;

/** The first is shown. The others have ended after their dialogs were closed, and wait for their turn. */
const dialogs = new Set<Action>();
const successes = new Set<Action>();
let redraw = (): void => {};

export const lastChanges = (): string =>
  [...successes].map(({ lines }) => lines.join("\n") || "Done.").join("\n");

export function ask(question: Question, redrawAll: () => void): void {
  redraw = redrawAll;
  if (dialogs.size === 0) dialogs.add({ ...question, state: "asked", lines: [] });
  redraw();
}

/** Withdraws an open question that the page would no longer ask, as when somebody else has moved the unit. */
export function keepOnly(questions: readonly Question[]): void {
  const [action] = dialogs;
  if (action?.state !== "asked") return;
  if (questions.some(({ title, basis }) => title === action.title && basis === action.basis)) return;

  action.state = "over";
  action.problem = "It has changed meanwhile, so nothing was done.";
}

export function closeDialog(action = [...dialogs][0]): void {
  if (action) dialogs.delete(action);
  redraw();
}

async function run(action: Action): Promise<void> {
  if (action.state !== "asked") return;

  action.state = "running";
  await action.run(sessionFor(action, redraw)).catch((error) => (action.problem = describeFailure(error)));
  action.state = "over";

  if (action.problem || action.hasNotes) {
    dialogs.add(action);
    return redraw();
  }

  successes.add(action);
  closeDialog(action);

  // A hidden tab gets no frames, so the time begins when the message can be seen.
  requestAnimationFrame(() => setTimeout(() => successes.delete(action), DONE_MS));
}

export function dialog(): VNode | null {
  const [action] = dialogs;
  if (!action) return null;

  const { title, state, lines, progress, problem } = action;
  const close = () => closeDialog(action);
  const onsubmit = (event: Event): void => {
    event.preventDefault();
    void run(action);
  };

  return h(
    "dialog",
    { key: title, "aria-labelledby": "question", onclose: close },
    h(
      "form",
      { method: "dialog", onsubmit },
      h("h2", { id: "question" }, state === "asked" ? title : title.slice(0, -1)),
      state === "asked"
        ? h("div", {}, action.what())
        : h("p", { role: "status" }, [...lines, state === "running" ? progress : ""].join("\n")),
      problem && h("p", { class: "problem", role: "alert" }, problem),
      h(
        "div",
        { class: "buttons" },
        h("button", { type: "button", onclick: close }, state === "asked" ? "Cancel" : "Close"),
        state !== "over" &&
          h(
            "button",
            { type: "submit", class: "main", disabled: state === "running" },
            state === "running" ? "Working…" : action.button,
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
  const usedMs = Date.now();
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
  fetched(context, path, `${stamp} ${Math.floor(Date.now() / POLL_MS)}`);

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
