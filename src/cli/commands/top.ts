import { emitKeypressEvents, type Key } from "node:readline";
import type { Command } from "commander";
import { emptyCluster } from "../../api/client/watched-cluster.ts";
import type { EventView } from "../../api/contract/member.ts";
import { EVENTS_MAX } from "../../core/cluster/event-kinds.ts";
import { followEvents, keepFollowing } from "../connection/keep-following.ts";
import { onExit } from "../exit.ts";
import { print, readable } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { describeKeys, drawCluster, everything, type Line, press } from "../status/top-screen.ts";

/** Shortest time between two pictures, in milliseconds. */
const PICTURE_MS = 250;
/** Times on the screen change even if nothing happens. */
const CLOCK_MS = 1_000;

/** What the cluster tells, as it is now. */
interface News {
  cluster: ReturnType<typeof emptyCluster>;
  events: readonly EventView[];
  /** How far the member's clock is ahead of this one, in milliseconds. */
  aheadMs: number;
  isAnswering: boolean;
}

async function top({ once }: { readonly once?: boolean }, self: Command): Promise<void> {
  const session = await openSession(self);
  const news: News = { cluster: emptyCluster(), events: [], aheadMs: 0, isAnswering: false };
  if (once || !process.stdout.isTTY) return printOnce(session, news);
  const screen = openScreen(news, session.end);
  await follow(session, news, screen.redraw).finally(screen.close);
}

/** Keeps the news up to date until Ctrl-C. */
async function follow({ client, signal, end }: Session, news: News, onNews: () => void): Promise<void> {
  const watch = keepFollowing(signal, () =>
    client
      .watch((cluster) => {
        Object.assign(news, { cluster, aheadMs: cluster.atMs - Date.now(), isAnswering: true });
        onNews();
      })
      .finally(() => {
        news.isAnswering = false;
        onNews();
      }),
  );
  const events = followEvents(
    client,
    signal,
    "0.0",
    (event) => {
      news.events = [...news.events, event].slice(-EVENTS_MAX);
      onNews();
    },
    () => {},
  );
  await Promise.all([watch, events]).finally(end);
}

/** For a file or a pipe: everything, once. */
async function printOnce(session: Session, news: News): Promise<void> {
  const { events } = await session.client.call("GET /v1/events");
  await follow(session, news, () => news.isAnswering && session.end());
  if (!news.isAnswering && news.cluster.atMs === 0) return;
  const endless = { width: Infinity, height: Infinity, nowMs: news.cluster.atMs, ...everything };
  for (const { text } of drawCluster(news.cluster, events, endless)) print(text);
}

/** Takes over the terminal until `close`. */
function openScreen(news: News, end: () => void) {
  const { stdin, stdout } = process;
  let choice = everything;
  let due: NodeJS.Timeout | undefined;
  const draw = (): void => {
    due = undefined;
    const { columns: width, rows: height } = stdout;
    const frame = { width, height: height - 2, nowMs: Date.now() + news.aheadMs, ...choice };
    const head: Line[] = news.isAnswering
      ? []
      : [{ text: "No member is responding. Retrying ...", standing: "trouble" }];
    const lines = news.cluster.atMs === 0 ? [] : drawCluster(news.cluster, news.events, frame);
    const all = [...head, ...lines].slice(0, height - 1);
    const empty = Array.from({ length: height - 1 - all.length }, () => ({ text: "" }));
    const shown = [...all, ...empty, { text: describeKeys(choice) }].map((line) => paint(line, width));
    stdout.write(`\x1b[H${shown.join("\r\n")}`);
  };
  const redraw = (): void => void (due ??= setTimeout(draw, PICTURE_MS));
  const onKey = (text: string | undefined, key: Key): void => {
    const next = press(choice, text, key);
    if (next === undefined) end();
    choice = next ?? choice;
    redraw();
  };
  // The alternate screen, without a cursor; the way back also after an error.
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

/** One line of the screen, cut to its width: red for trouble, unless NO_COLOR is set. */
function paint({ text, standing }: Line, width: number): string {
  const line = `${readable(text).slice(0, width)}`;
  const isRed = standing === "trouble" && !process.env["NO_COLOR"];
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
