import { h, type Inner, type Shape } from "./draw.ts";
import { Refused } from "./requests.ts";

/** A question before a change: what will happen, and a button that lets it happen. */
export interface Question {
  readonly title: string;
  /** Drawn anew each time, because it may hold what is still being fetched. */
  readonly what: () => Inner;
  readonly button: string;
  /** Asks for the change, and says what was asked for. */
  readonly run: () => Promise<string>;
}

/** How long it is said what was asked for, in milliseconds. */
const DONE_MS = 8_000;

interface Asked {
  readonly question: Question;
  readonly isRunning: boolean;
  readonly problem: string;
}

let asked: Asked | undefined;
let redraw = (): void => {};
/** What was asked for a moment ago. */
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

export function dialog(): Shape | null {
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
