import type { Key } from "node:readline";

/** What the person has chosen to see. */
export interface Choice {
  /** Only units that have these words are shown. */
  readonly filter: string;
  /** Whether keys are letters of the filter now. */
  readonly isTyping: boolean;
  /** How many units are scrolled away above. */
  readonly scrolled: number;
}

export const everything: Choice = { filter: "", isTyping: false, scrolled: 0 };

const PAGE = 10;
const steps: Readonly<Record<string, number>> = {
  up: -1,
  k: -1,
  down: 1,
  j: 1,
  pageup: -PAGE,
  pagedown: PAGE,
};

/** The choice after a key; undefined: the person wants to leave. */
export function press(
  choice: Choice,
  text: string | undefined,
  { name = "", ctrl }: Key,
): Choice | undefined {
  const { filter, isTyping, scrolled } = choice;
  if (ctrl) return name === "c" ? undefined : choice;
  if (isTyping) {
    if (name === "return") return { ...choice, isTyping: false };
    if (name === "escape") return everything;
    if (name === "backspace") return { ...choice, filter: filter.slice(0, -1) };
    return text !== undefined && /^[^\p{Cc}]+$/u.test(text)
      ? { ...choice, filter: filter + text, scrolled: 0 }
      : choice;
  }
  if (text === "/") return { ...everything, isTyping: true };
  if (name === "q") return undefined;
  if (name === "escape" || name === "home") return name === "home" ? { ...choice, scrolled: 0 } : everything;
  return { ...choice, scrolled: Math.max(0, scrolled + (steps[name] ?? 0)) };
}

/** The last line of the screen. */
export const describeKeys = ({ filter, isTyping }: Choice): string => {
  if (isTyping) return `Filter: ${filter}_   (Enter to apply, Esc to clear)`;
  const shown = filter === "" ? "" : `filter ${JSON.stringify(filter)}, Esc to clear · `;
  return `${shown}/ search · arrows scroll · q quit`;
};
