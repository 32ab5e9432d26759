// `flotillactl top` shows the cluster on one screen, and updates it from the API's stream of changes. `drawCluster` and
// `press` are pure: they turn the data into lines, and a key into a new selection. The rest of the file follows the
// stream and drives the terminal.

import { emitKeypressEvents, type Key } from "node:readline";
import type { Command } from "commander";
import { type Assessment, assess } from "../../api/client/assessment.ts";
import {
  type Condition,
  conditions,
  type Notice,
  selectUnits,
  showMachine,
  usersUnits,
  withoutIds,
} from "../../api/client/conditions.ts";
import { isFailure } from "../../api/client/event-kinds.ts";
import { type Outage, showOutage } from "../../api/client/outages.ts";
import { emptyCluster, type WatchedCluster, withoutObservations } from "../../api/client/watched-cluster.ts";
import type { MachineView } from "../../api/contract/machine.ts";
import type { EventView } from "../../api/contract/member.ts";
import { callMachine } from "../../api/contract/problem.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { clockTime, compareNames, spanWords } from "../../api/contract/words.ts";
import { EVENTS_MAX } from "../../core/cluster/events.ts";
import { formatCpu, formatSize } from "../../core/unit/values.ts";
import { onExit } from "../exit.ts";
import { followEvents, keepFollowing } from "../follow.ts";
import { print, readable } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";

/** The data for one frame of the screen. */
interface Frame {
  readonly width: number;
  /** In lines; infinite for a file. */
  readonly height: number;
  /** By the member's clock, in milliseconds since the epoch. */
  readonly nowMs: number;
  /** Only units that contain this text are shown. */
  readonly filter: string;
  /** The scroll offset in the list of units. */
  readonly scrolled: number;
}

export interface Line {
  readonly text: string;
  /** Determines the color. */
  readonly condition?: Condition;
}

const EVENTS = 3;

/** The largest share of the screen for problems, and for machines. */
const SHARE = 1 / 4;

/** Spaces between two columns. */
const GAP = 2;

/** The cluster on one screen: problems, machines, units and recent events. */
export function drawCluster(
  watched: WatchedCluster,
  events: readonly EventView[],
  frame: Frame,
): readonly Line[] {
  const { height, nowMs } = frame;
  const share = Math.max(3, Math.floor(height * SHARE));
  const cluster = watched.leader === null ? withoutObservations(watched) : watched;
  const { verdict, summary, notices, losses, outages, show } = assess(cluster, events, nowMs);

  const alarms = [
    ...[...notices, ...losses].map((notice) => noticeLine(notice, nowMs)),
    ...outages.map((outage) => outageLine(cluster, outage, nowMs)),
  ];

  const above: Line[] = [
    { text: `${clockTime(nowMs, nowMs)}  ${verdict.words}`, condition: verdict.condition },
    { text: summary },
    ...shorten(alarms, share),
    { text: "" },
    ...machineLines(cluster, share),
    { text: "" },
  ];

  const below = events.slice(-EVENTS).map((event): Line => {
    const { at, message, text = message } = event;
    return {
      text: `${clockTime(at, nowMs)}  ${withoutIds(text, cluster.machines)}`,
      ...(isFailure(event) && { condition: "trouble" }),
    };
  });
  const room = height - above.length - below.length - 1;

  return [...above, ...unitLines(cluster, show, frame, Math.max(2, room)), { text: "" }, ...below].slice(
    0,
    height,
  );
}

function outageLine(cluster: WatchedCluster, outage: Outage, nowMs: number): Line {
  const name = callMachine(cluster.machines.get(outage.machine) ?? { id: outage.machine, address: "" });
  const { condition, words } = showOutage(cluster, outage, nowMs);
  return { text: `${clockTime(outage.sinceMs, nowMs)}  Outage of ${name}: ${words}`, condition };
}

function noticeLine(
  { units: [first, ...others], affected, what, why, sinceMs }: Notice,
  nowMs: number,
): Line {
  const name = first === undefined ? "" : `${first}${others.length > 0 ? ` and ${others.length} more` : ""} `;
  const since = sinceMs === undefined ? "" : `, since ${clockTime(sinceMs, nowMs)}`;
  const effect = affected ? `; affects ${affected.join(", ")}` : "";
  return {
    text: `! ${name}${what}${since}${why ? `: ${why.replaceAll(/\s*\n\s*/g, " ")}` : ""}${effect}`,
    condition: "trouble",
  };
}

function machineLines({ machines }: WatchedCluster, room: number): readonly Line[] {
  const rankOf = (machine: MachineView): number => conditions.indexOf(showMachine(machine).condition);
  const sorted = [...machines.values()].sort(
    (a, b) => rankOf(a) - rankOf(b) || compareNames(callMachine(a), callMachine(b)),
  );

  const rows = sorted.map((machine): Row => {
    const { role, units, reserved, capacity, takeoverInMs } = machine;
    const wait = takeoverInMs ? `, ${spanWords(takeoverInMs)} left` : "";
    return {
      cells: [
        callMachine(machine),
        showMachine(machine).words + wait,
        role ?? "-",
        String(units),
        `${formatSize(reserved.memoryBytes)}/${capacity ? formatSize(capacity.memoryBytes) : "?"}`,
        `${formatCpu(reserved.cpuMilli)}/${capacity?.cpus ?? "?"}`,
      ],
      condition: showMachine(machine).condition,
    };
  });

  const [head, ...lines] = alignRows(
    ["MACHINE", "STATUS", "ROLE", "UNITS", "RESERVED MEMORY", "RESERVED CPU"],
    rows,
  );
  return [...(head ? [head] : []), ...shorten(lines, room)];
}

function unitLines(
  { units }: WatchedCluster,
  show: Assessment["show"],
  { filter, scrolled, nowMs }: Frame,
  room: number,
): readonly Line[] {
  const all = selectUnits(usersUnits(units.values()), { text: filter, order: "state" }, show);
  const left = all.slice(Math.max(0, Math.min(scrolled, all.length - room + 1)));
  const seen = left.length < room ? left : left.slice(0, room - 2);
  const rows = seen.map((unit): Row => {
    const { condition, words } = show(unit);
    return { cells: cellsOf(unit, words, nowMs), condition };
  });

  const lines = alignRows(["UNIT", "MACHINE", "STATE", "SINCE", ""], rows);

  return seen === left ? lines : [...lines, { text: `and ${left.length - seen.length} more` }];
}

/** The cells of a unit's row: its machine, its status and a remark. */
function cellsOf(unit: UnitView, state: string, nowMs: number): string[] {
  const { name, machine, isGlobal, observed, pending, health } = unit;
  const { since } = observed[0] ?? {};
  const isAlone = observed.length === 1 && since !== undefined;

  return [
    name,
    machine ? callMachine(machine) : isGlobal ? "all machines" : "-",
    state,
    isAlone ? clockTime(Date.parse(since), nowMs) : "-",
    pending ?? (health?.status === "unhealthy" ? (health.reason ?? "") : ""),
  ];
}

interface Row {
  readonly cells: readonly string[];
  readonly condition: Condition;
}

/** Aligns the header and the rows in columns. */
function alignRows(head: readonly string[], rows: readonly Row[]): Line[] {
  const all = [{ cells: head }, ...rows];
  const widths = head.map((_, column) => Math.max(...all.map(({ cells }) => cells[column]?.length ?? 0)));
  return all.map(({ cells, ...row }) => ({
    ...row,
    text: cells
      .map((cell, column) => cell.padEnd((widths[column] ?? 0) + GAP))
      .join("")
      .trimEnd(),
  }));
}

/** At most `room` lines. The last one then says how many are left out. */
function shorten(lines: readonly Line[], room: number): readonly Line[] {
  if (lines.length <= room) return lines;
  return [...lines.slice(0, room - 1), { text: `and ${lines.length - room + 1} more` }];
}

/** The user's filter and scroll position. */
interface Selection {
  /** Only units that contain this text are shown. */
  readonly filter: string;
  /** Whether the filter is being edited. */
  readonly isTyping: boolean;
  /** The scroll offset in the list of units. */
  readonly scrolled: number;
}

export const everything: Selection = { filter: "", isTyping: false, scrolled: 0 };

const PAGE = 10;

const steps: Readonly<Record<string, number>> = {
  up: -1,
  k: -1,
  down: 1,
  j: 1,
  pageup: -PAGE,
  pagedown: PAGE,
};

/** Applies a key press. Returns undefined to quit. */
export function press(
  choice: Selection,
  text: string | undefined,
  { name = "", ctrl }: Key,
): Selection | undefined {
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
export const describeKeys = ({ filter, isTyping }: Selection): string => {
  if (isTyping) return `Filter: ${filter}_   (Enter to apply, Esc to clear)`;
  const shown = filter === "" ? "" : `filter ${JSON.stringify(filter)}, Esc to clear · `;
  return `${shown}/ search · arrows scroll · q quit`;
};

/** Minimum interval between two frames, in milliseconds. */
const FRAME_MS = 250;

/** Times on the screen change even if nothing happens. */
const CLOCK_MS = 1_000;

/** The latest data from the cluster. */
interface ClusterData {
  cluster: ReturnType<typeof emptyCluster>;
  events: readonly EventView[];
  /** How far the member's clock is ahead of this one, in milliseconds. */
  aheadMs: number;
  isAnswering: boolean;
}

async function top({ once }: { readonly once?: boolean }, self: Command): Promise<void> {
  const session = await openSession(self);
  const data: ClusterData = { cluster: emptyCluster(), events: [], aheadMs: 0, isAnswering: false };
  if (once || !process.stdout.isTTY) return printOnce(session, data);

  const screen = openScreen(data, session.end);
  await follow(session, data, screen.redraw).finally(screen.close);
}

/** Keeps the data current until Ctrl-C. */
async function follow(
  { client, signal, end }: Session,
  data: ClusterData,
  onChange: () => void,
): Promise<void> {
  const watch = keepFollowing(signal, () =>
    client
      .watch((cluster) => {
        Object.assign(data, { cluster, aheadMs: cluster.atMs - Date.now(), isAnswering: true });
        onChange();
      })
      .finally(() => {
        data.isAnswering = false;
        onChange();
      }),
  );

  const events = followEvents(
    client,
    signal,
    "0.0",
    (event) => {
      data.events = [...data.events, event].slice(-EVENTS_MAX);
      onChange();
    },
    () => {},
  );

  await Promise.all([watch, events]).finally(end);
}

/** Prints a single complete frame, for a file or a pipe. */
async function printOnce(session: Session, data: ClusterData): Promise<void> {
  const { events } = await session.client.call("GET /v1/events");
  await follow(session, data, () => data.isAnswering && session.end());
  if (!data.isAnswering && data.cluster.atMs === 0) return;

  const endless = { width: Infinity, height: Infinity, nowMs: data.cluster.atMs, ...everything };
  for (const { text } of drawCluster(data.cluster, events, endless)) print(text);
}

/** Takes over the terminal until `close`. */
function openScreen(data: ClusterData, end: () => void) {
  const { stdin, stdout } = process;
  let choice = everything;
  let due: NodeJS.Timeout | undefined;

  const draw = (): void => {
    due = undefined;
    const { columns: width, rows: height } = stdout;
    const frame = { width, height: height - 2, nowMs: Date.now() + data.aheadMs, ...choice };

    const head: Line[] = data.isAnswering
      ? []
      : [{ text: "No member is responding. Retrying ...", condition: "trouble" }];

    const lines = data.cluster.atMs === 0 ? [] : drawCluster(data.cluster, data.events, frame);
    const all = [...head, ...lines].slice(0, height - 1);
    const empty = Array.from({ length: height - 1 - all.length }, () => ({ text: "" }));
    const shown = [...all, ...empty, { text: describeKeys(choice) }].map((line) => paint(line, width));

    stdout.write(`\x1b[H${shown.join("\r\n")}`);
  };

  const redraw = (): void => void (due ??= setTimeout(draw, FRAME_MS));

  const onKey = (text: string | undefined, key: Key): void => {
    const next = press(choice, text, key);
    if (next === undefined) end();
    choice = next ?? choice;
    redraw();
  };

  // Switch to the alternate screen and hide the cursor. Both are restored even after an error.
  stdout.write("\x1b[?1049h\x1b[?25l");
  onExit(() => stdout.write("\x1b[?25h\x1b[?1049l"));
  emitKeypressEvents(stdin);
  if (stdin.isTTY) stdin.setRawMode(true);
  stdin.on("keypress", onKey);
  stdout.on("resize", redraw);

  const clock = setInterval(redraw, CLOCK_MS);
  return {
    redraw,
    close: () => {
      clearInterval(clock);
      clearTimeout(due);
      if (stdin.isTTY) stdin.setRawMode(false);
      stdin.pause();
    },
  };
}

/** One line of the screen, truncated to its width. Problems are red, unless NO_COLOR is set. */
function paint({ text, condition }: Line, width: number): string {
  const line = `${readable(text).slice(0, width)}`;
  const isRed = condition === "trouble" && !process.env["NO_COLOR"];
  return `${isRed ? `\x1b[31m${line}\x1b[0m` : line}\x1b[K`;
}

export function define(command: Command): void {
  command
    .option("--once", "print the view once and exit; this is the default without a terminal")
    .addHelpText(
      "after",
      `
Problems are listed first. Use the arrow keys to scroll, / to filter the
units, and q to quit.`,
    )
    .action(top);
}
