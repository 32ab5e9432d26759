// The log on the page of a unit or project. It begins with the last lines of each machine, and then follows them.

import type { VNode } from "preact";
import type { MachineRef } from "../api/contract/common.ts";
import { callMachine } from "../api/contract/problem.ts";
import type { UnitView } from "../api/contract/unit.ts";
import { clockTime } from "../api/contract/words.ts";
import type { LogLine } from "../features/diagnosis/routes/contract.ts";
import { createLineSplitter } from "../util/journal-entry.ts";
import { may, type ViewContext } from "./actions.ts";
import { h, section } from "./pieces.ts";
import { describeFailure, pause, readStream } from "./requests.ts";

const FIRST_LINES = 200;
const LINES_MAX = 2_000;

/** While the user has scrolled up, new lines must not displace those on the screen so soon. */
const READING_LINES_MAX = 10_000;

/** All tabs share six connections to a server. Only the window in use therefore follows one machine, and the rest is polled. */
const POLL_MS = 5_000;

interface Log {
  readonly key: string;
  readonly over: AbortController;
  /** By machine, while it is being read for the first time or cannot be read. */
  readonly notes: Map<string, string>;
  lines: readonly LogLine[];
  filter: string;
  isAtEnd: boolean;
}

let focus = new AbortController();
addEventListener("blur", () => focus.abort());
addEventListener("focus", () => (focus = new AbortController()));

let log: Log | undefined;

/** The machine whose log of a global unit is shown. */
let chosen = "";

/** Terminal sequences, and control characters other than tabs and line breaks. */
const controls = /\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b]*(\x1b\\)?|\x1b\(B|(?![\n\t])\p{Cc}/gu;

async function readMachine(
  target: Log,
  machine: MachineRef,
  unit: string,
  mayFollow: boolean,
  redraw: () => void,
): Promise<void> {
  const { signal } = target.over;
  let sinceUs = 0;

  const read = (follow: string, signal: AbortSignal): Promise<void> => {
    const query = new URLSearchParams({ unit, machine: machine.id, follow, failures: "1" });
    const split = createLineSplitter();

    return readStream(`/v1/logs?${query}&lines=${FIRST_LINES}&sinceUs=${sinceUs}`, { signal }, (chunk) => {
      const lines = split(chunk).map((line): LogLine => JSON.parse(line));
      sinceUs = Math.max(sinceUs, ...lines.map(({ timeUs }) => timeUs + 1));

      // Lines that were written together have the same time. Without `follow`, the newest comes first.
      const all = follow === "1" ? [...target.lines, ...lines] : [...lines.reverse(), ...target.lines];
      target.lines = all
        .sort((a, b) => a.timeUs - b.timeUs)
        .slice(target.isAtEnd ? -LINES_MAX : -READING_LINES_MAX);
      redraw();
    });
  };

  target.notes.set(machine.id, `Reading ${callMachine(machine)}…`);
  while (!signal.aborted) {
    try {
      await read("0", signal);
      target.notes.delete(machine.id);

      // The next poll reports an error.
      if (mayFollow && document.hasFocus())
        await Promise.allSettled([read("1", AbortSignal.any([signal, focus.signal]))]);
    } catch (error) {
      target.notes.set(machine.id, `Cannot read ${callMachine(machine)}: ${describeFailure(error)}`);
    }

    await pause(POLL_MS);
  }
}

function openLog({ redraw }: ViewContext, names: string, machines: readonly MachineRef[]): Log {
  const key = [names, ...machines.map(({ id }) => id)].join(" ");
  if (log?.key === key && !log.over.signal.aborted) return log;

  closeLog();
  const filter = log?.key === key ? log.filter : "";
  log = { key, filter, over: new AbortController(), notes: new Map(), lines: [], isAtEnd: true };

  for (const [index, machine] of machines.entries())
    void readMachine(log, machine, names, index === 0, redraw);
  return log;
}

export const closeLog = (): void => log?.over.abort();

/** Follows each drawing. Scrolls to new lines, unless the user is reading earlier ones. */
export function settleLog(): void {
  const element = document.querySelector("pre.log");
  if (!element) closeLog();
  else if (log?.isAtEnd) element.scrollTop = element.scrollHeight;
}

/** `argument` names the units on a command line. */
export function logSection(context: ViewContext, argument: string, units: readonly UnitView[]): VNode | null {
  const observed = units.flatMap((unit) => unit.observed);
  const all = [...new Map(observed.map(({ machine }) => [machine.id, machine])).values()];
  if (all.length === 0 || !context.live.isCurrent) return null;

  if (!may(context, "operate")) {
    const [logs, ui] = [`logs ${argument}`, "ui --role operate"].map((line) =>
      h("code", {}, `flotillactl ${line}`),
    );
    return section("Log", null, h("p", {}, "This role may not read logs. Run ", logs, " or ", ui, "."));
  }

  const isGlobal = units.every((unit) => unit.isGlobal);
  const preferred =
    observed.find(({ machine }) => machine.id === chosen) ??
    observed.find(({ active, isCrashing }) => active === "failed" || isCrashing) ??
    observed[0];
  const shown = openLog(
    context,
    units.map(({ name }) => name).join(","),
    isGlobal && preferred ? [preferred.machine] : all,
  );

  const format = ({ timeUs, unit, message }: LogLine): string => {
    const source = units.length > 1 ? ` ${unit.replace(/\.service$/, "")}` : "";
    return `${clockTime(timeUs / 1000, context.nowMs)}${source} | ${message.replace(/\r(?=.)/g, " ").replace(controls, "")}`;
  };

  const onValue =
    (keep: (value: string) => void) =>
    ({ target }: Event): void => {
      keep((target as HTMLInputElement).value);
      context.redraw();
    };

  const onscroll = ({ target }: Event): void => {
    const { scrollHeight, scrollTop, clientHeight } = target as Element;
    shown.isAtEnd = scrollHeight - scrollTop - clientHeight < 8;
  };

  const lines = shown.lines
    .map(format)
    .filter((line) => line.toLowerCase().includes(shown.filter.toLowerCase()));
  return section(
    "Log",
    [
      isGlobal &&
        h(
          "select",
          { "aria-label": "Machine", value: preferred?.machine.id, onchange: onValue((id) => (chosen = id)) },
          all.map((machine) => h("option", { key: machine.id, value: machine.id }, callMachine(machine))),
        ),
      h("input", {
        type: "search",
        placeholder: "Filter",
        "aria-label": "Filter the log",
        value: shown.filter,
        oninput: onValue((text) => (shown.filter = text)),
      }),
    ],
    h("p", { class: "soft" }, [...shown.notes.values()].join(" ")),
    h(
      "pre",
      { class: "log", tabindex: 0, onscroll },
      lines.join("\n") || (shown.notes.size > 0 ? "" : "No lines."),
    ),
  );
}
