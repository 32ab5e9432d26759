import { h, type Shape } from "./draw.ts";
import { send } from "./requests.ts";
import type { Scene } from "./scene.ts";

/** What a request has brought so far. */
export type Fetched<T> = { readonly again: () => void } & (
  | { readonly kind: "waiting" }
  | { readonly kind: "here"; readonly value: T }
  | { readonly kind: "failed"; readonly problem: string }
);

/** The last answers: a person looks at few things at once. */
const ANSWERS_MAX = 8;
const answers = new Map<string, { readonly stamp: string; readonly answer: Fetched<never> }>();

/** The answer at this path, which is asked for once for each stamp. An older one is shown until the new one is here. */
export function fetched<T>(scene: Scene, path: string, stamp: string): Fetched<T> {
  const known = answers.get(path);
  if (known?.stamp === stamp) return known.answer;
  const again = () => {
    answers.delete(path);
    scene.redraw();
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
    .finally(scene.redraw);
  return answers.get(path)?.answer ?? { kind: "waiting", again };
}

export const waitingWords = (answer: Fetched<unknown>): Shape =>
  answer.kind === "failed"
    ? h(
        "p",
        { role: "alert" },
        answer.problem,
        " ",
        h("button", { type: "button", onclick: answer.again }, "Try again"),
      )
    : h("p", { class: "soft" }, "Loading…");
