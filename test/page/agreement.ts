// What the screens of the web UI must show, according to the output of the commands. This file imports nothing from
// src/, so that it shares no mistake with either.

import type { Ran } from "../cli/flotillactl.ts";
import type { Browser } from "./browser.ts";

/** What the commands print about the cluster, and about the units whose pages are compared. */
export async function askCommands(
  flotillactl: (...args: string[]) => Promise<Ran>,
  subjects: readonly string[],
) {
  const ask = async (...args: string[]): Promise<Ran> => {
    const ran = await flotillactl(...args);
    if (ran.exitCode !== 0 && !(args[0] === "ready" && ran.stdout !== "")) {
      throw new Error(`flotillactl ${args.join(" ")}: ${ran.stderr}`);
    }

    return ran;
  };

  const json = async (...args: string[]) => JSON.parse((await ask(...args, "--json")).stdout);
  const [status, machines, services, listed, top, history, ...readies] = await Promise.all([
    json("cluster", "status"),
    ask("list-machines", "--no-legend", "--full", "--fields", "machine,name,state,units"),
    json("ps"),
    json("list-units"),
    ask("top", "--once"),
    ask("history", ...subjects),
    ...subjects.map((unit) => ask("ready", "--unit", unit)),
  ]);

  return {
    ...{ status, services, listed },
    machines: machines.stdout
      .trim()
      .split("\n")
      .map((line) => line.split(/\s+/))
      .map(([id, name, state, units]) => ({ id, name, state, units })),
    top: top.stdout.split("\n"),
    notes: history.stderr.split("\n"),
    ready: new Map(subjects.map((unit, at) => [unit, readies[at]])),
    problems: status.findings.filter(({ severity }) => severity !== "info"),
  };
}

type Answers = Awaited<ReturnType<typeof askCommands>>;

interface Item {
  readonly name: string;
  readonly text: string;
  /** The words of its state, if it has any. */
  readonly state: string;
  readonly isGreen: boolean;
}

interface Screen {
  readonly title: string;
  readonly text: string;
  /** The text above the facts. */
  readonly top: string;
  readonly lead: Item | undefined;
  readonly verdict: Item | undefined;
  readonly rows: readonly Item[];
  readonly tiles: readonly Item[];
  readonly outages: readonly Item[];
}

const readScreen = `(() => {
  const items = (selector) => [...document.querySelectorAll(selector)].map((one) => ({
    name: one.querySelector(".name, h1")?.textContent,
    text: one.innerText,
    state: one.querySelector(".state")?.textContent ?? "",
    isGreen: one.matches(".tile") ? one.matches(".well") : one.querySelector(".mark")?.matches(".well"),
  }));

  const parts = [...document.querySelector("main").children];
  return {
    title: document.title,
    text: document.querySelector("main").innerText,
    top: parts.slice(0, parts.findIndex((one) => one.matches(".facts"))).map((one) => one.innerText).join("\\n"),
    lead: items(".lead")[0],
    verdict: items(".verdict")[0],
    rows: items("tbody tr"),
    tiles: items(".tile"),
    outages: items(".outage:not(.loss)"),
  };
})()`;

const untilLoaded = (browser: Browser): Promise<unknown> =>
  browser.until(`!document.querySelector("main").innerText.includes("Loading…")`, 60_000);

export async function visit(browser: Browser, place: string): Promise<void> {
  await browser.run(`new Promise((resolve) => {
    if (location.hash === "#/${place}") return resolve();
    addEventListener("hashchange", () => resolve(), { once: true });
    location.hash = "#/${place}";
  })`);
  await untilLoaded(browser);
}

type Differences = Iterable<string>;

function* expect(what: string, shown: unknown, printed: unknown): Differences {
  if (shown !== printed) yield `${what} is "${shown}", but "${printed}" by the commands`;
}

/** The commands add a machine's ID and address to its name, and ages differ by the moment. */
const plain = (text: string): string =>
  text
    .replaceAll(/ \([0-9a-f]{32}[^)]*\)/g, "")
    .replaceAll(/[\d.]+ (ms|s|min)\b/g, "TIME")
    .replaceAll(/\s+/g, " ")
    .trim();

function* expectText(what: string, text: string, printed: string): Differences {
  if (!plain(text).includes(plain(printed))) yield `${what} lacks "${plain(printed)}"`;
}

/** The page adds details in parentheses. */
const wordOf = (item: Item | undefined): string | undefined => item?.state.replace(/ \(.*/, "");

const stateOf = ({ state, health }): string =>
  state === "running" && health === "unhealthy" ? health : state;

function* overview(
  { verdict, text, tiles, outages }: Screen,
  { status, problems, machines, top }: Answers,
): Differences {
  for (const kind of ["units", "machines", "members"]) {
    yield* expectText("the summary", verdict.text, `${status[kind].good} of ${status[kind].all} ${kind}`);
  }

  yield* expectText("the head of top", top.slice(0, 2).join(" "), verdict.text);
  const isWell = problems.length === 0 && status.units.good === status.units.all;
  if (!isWell) yield* expect("the green of the verdict", verdict.isGreen, false);
  if (isWell && status.findings.length === 0)
    yield* expect("the verdict", verdict.name, "Cluster is healthy");

  // A unit that is down with its machine is named in the machine's notice.
  for (const { kind, unit, summary } of problems) {
    yield* expectText("the page", text, ["unit-unreachable", "unit-waiting"].includes(kind) ? unit : summary);
  }

  for (const { name, state, units } of machines) {
    const tile = tiles.find((one) => one.name === name);
    yield* expect(`the tile of ${name}`, tile.isGreen ? "ready" : tile.state, state);
    yield* expect(`the count on the tile of ${name}`, /\d+/.exec(tile.text.replace(name, ""))?.[0], units);

    for (const card of outages.filter((one) => one.name === name && one.isGreen)) {
      if (["suspect", "lost"].includes(state))
        yield `an outage of ${name} is "${card.state}", but it is ${state}`;
    }
  }
}

function* machineState(item: Item, { name, state }: Answers["machines"][number]): Differences {
  yield* expect(`the state of ${name}`, item.state, state);
  yield* expect(`the green of ${name}`, item.isGreen, state === "ready");
}

function* machineTable({ rows }: Screen, { machines, top }: Answers): Differences {
  for (const machine of machines) {
    const { name, state, units } = machine;
    const row = rows.find((one) => one.name === name);
    yield* machineState(row, machine);
    yield* expectText(`the row of ${name}`, row.text, `${row.state} ${units}`);
    yield* expectText("top", top.join("\n"), `${name} ${state}`);
  }
}

function* machinePage(
  { lead, top, text, title }: Screen,
  machine: Answers["machines"][number],
  { problems }: Answers,
): Differences {
  yield* machineState(lead, machine);
  yield* expectText("the title", title, machine.name);
  yield* expectText("the page", text, `${machine.units} unit`);

  for (const { kind, unit, summary, machine: about } of problems) {
    if (kind !== "drain-stuck" || about.id !== machine.id) continue;
    for (const words of [unit, summary]) yield* expectText("the top", top, words);
  }
}

function* unitState(item: Item, unit: string, { services, problems }: Answers): Differences {
  const [service, another] = services.filter((one) => one.unit === unit);
  if (service && !another) yield* expect(`the state of ${unit}`, wordOf(item), stateOf(service));
  if (problems.some((problem) => problem.unit === unit))
    yield* expect(`the green of ${unit}`, item.isGreen, false);
}

function* unitTable({ rows }: Screen, answers: Answers): Differences {
  for (const row of rows) {
    yield* unitState(row, row.name, answers);
    yield* expectText(
      `the line of ${row.name} in top`,
      answers.top.find((line) => line.startsWith(`${row.name} `)),
      row.state,
    );
  }

  for (const { unit } of answers.services)
    if (!rows.some(({ name }) => name === unit)) yield `${unit} is missing`;
}

function* unitPage({ lead, top, text }: Screen, unit: string, answers: Answers): Differences {
  const { services, problems, listed, notes, ready, status } = answers;
  yield* unitState(lead, unit, answers);

  const containers = services.filter(({ project }) => `${project}.service` === unit);
  for (const container of containers)
    yield* expectText("the project's state", lead.state, stateOf(container));

  for (const { kind, summary, detail = "" } of problems.filter((problem) => problem.unit === unit)) {
    if (!["unit-unreachable", "unit-waiting"].includes(kind)) yield* expectText("the top", top, summary);
    for (const command of detail.match(/flotillactl data accept-loss [\w.-]+/g) ?? [])
      yield* expectText("the top", top, command);
  }

  for (const { kind, detail } of status.findings.filter((finding) => finding.unit === unit)) {
    if (kind === "writes-lost") yield* expectText("the top", top, /flotillactl cp .*/.exec(detail)[0]);
  }

  const { exitCode, stdout } = ready.get(unit);
  const [verdict, ...lines] = stdout.split("\n");
  if (exitCode !== 0) {
    yield* expect(`the green of ${unit}, which is not ready,`, lead.isGreen, false);
    yield* expectText("the top", top, verdict);
  }

  for (const line of lines.filter((one) => / would (lose|start without) /.test(one)))
    yield* expectText("the page", text, line);
  for (const note of notes.filter((one) => one.startsWith(`Unit ${unit} `)))
    yield* expectText("the page", text, note);

  const standby = listed.find((one) => one.unit === unit)?.backup?.copiedTo;
  if (standby) yield* expectText("the page", text, `Standby ${standby.name}`);
}

/** How often the screens of one step are read again. That must outlast the 10 s after which the page asks again. */
const ATTEMPTS = 400;

export async function findDifferences(browser: Browser, answers: Answers): Promise<string[]> {
  const checks: [place: string, check: (screen: Screen) => Differences][] = [
    ["overview", (screen) => overview(screen, answers)],
    ["units", (screen) => unitTable(screen, answers)],
    ["machines", (screen) => machineTable(screen, answers)],
  ];

  for (const one of answers.machines)
    checks.push([`machine/${one.id}`, (screen) => machinePage(screen, one, answers)]);
  for (const unit of answers.ready.keys())
    checks.push([`unit/${unit}`, (screen) => unitPage(screen, unit, answers)]);
  checks.push([
    "events",
    ({ text }) => expectText("the page", text, answers.top.findLast(Boolean).slice("00:00:00".length)),
  ]);

  const differences: string[] = [];
  let attempts = ATTEMPTS;

  for (const [place, check] of checks) {
    await visit(browser, place);
    for (;;) {
      const screen = await browser.run<Screen>(readScreen);
      const ids = screen.text.replace(/^ID\n.*/m, "").match(/.*\b[0-9a-f]{32}\b.*/g) ?? [];
      const found = [...check(screen), ...ids.map((line) => `an ID stands in "${line}"`)];

      if (found.length === 0 || attempts-- <= 0) {
        differences.push(...found.map((difference) => `${place}: ${difference}`));
        break;
      }

      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }

  return differences;
}
