// The entry point of the web UI in the browser. It connects to the member (requests.ts), chooses the page from the
// address, and draws it again whenever the cluster changes.

import type { VNode } from "preact";
import { callMachine } from "../api/contract/problem.ts";
import type { ViewContext } from "./actions.ts";
import { type Address, formatAddress, type Place, parseAddress } from "./address.ts";
import { closeDialog, dialog, lastChanges } from "./dialog.ts";
import { eventsView } from "./events.ts";
import { closeLog, settleLog } from "./logs.ts";
import { addressedMachine, machinesView, machineView } from "./machines.ts";
import { overview, verdictOf } from "./overview.ts";
import { draw, h, mark } from "./pieces.ts";
import { connect, keepToken, knownToken, type Live } from "./requests.ts";
import { describeSilence } from "./silence.ts";
import { unitView } from "./unit.ts";
import { unitsView } from "./units.ts";
import { volumesView } from "./volumes.ts";

/** The page is redrawn at this interval even without changes, to update ages and remaining times. */
const CLOCK_MS = 1_000;

/** More rows are loaded when the end of a list is this close to the viewport. */
const AHEAD_PX = 800;

const views: Readonly<Record<Place, (context: ViewContext) => readonly (VNode | null)[]>> = {
  overview,
  units: unitsView,
  machines: machinesView,
  volumes: volumesView,
  events: eventsView,
  unit: unitView,
  machine: machineView,
};

const menu: readonly (readonly [Place, string, Place?])[] = [
  ["overview", "Overview"],
  ["units", "Units", "unit"],
  ["machines", "Machines", "machine"],
  ["volumes", "Volumes"],
  ["events", "Events"],
];

/** A tab announces its token to the others. One that has none announces that, and is given theirs. */
const tabs = new BroadcastChannel("token");

let address: Address = parseAddress(location.hash);
let isDue = false;
let live: Live;

function connectWith(token: string): void {
  live?.end();
  keepToken(token);
  tabs.postMessage(token);
  live = connect(redraw);
  redraw();
}

tabs.onmessage = ({ data }: MessageEvent<string>) => {
  const token = knownToken();
  const isSignedIn = token !== "" && live.state !== "refused";

  if (isSignedIn && data === "") tabs.postMessage(token);
  else if (!isSignedIn && data !== "" && data !== token) connectWith(data);
};

/** Takes a token out of the address, `#token=SECRET`, before anything can log or copy it. */
function takeTokenFromAddress(): string | undefined {
  const token = /^#token=(.+)/.exec(location.hash)?.[1];
  if (token) history.replaceState(null, "", location.pathname);
  return token;
}

const currentContext = (): ViewContext => ({ live, address, nowMs: live.nowMs(), redraw });

function redraw(): void {
  // A hidden tab gets no frames, but its title is visible.
  if (document.hidden) document.title = titleOf(currentContext());
  if (isDue) return;

  isDue = true;
  requestAnimationFrame(() => {
    isDue = false;
    drawPage();
  });
}

function drawPage(): void {
  const context = currentContext();
  document.title = titleOf(context);

  draw(
    document.body,
    header(context),
    h("main", { key: "main", id: "main", tabindex: -1 }, content(context)),
    // Screen readers announce this when it changes.
    h(
      "p",
      { key: "said", class: "unseen", role: "status" },
      live.state === "live" || live.state === "lost" ? verdictOf(context).words : "",
    ),
    h("p", { key: "done", class: "done", role: "status" }, lastChanges()),
    live.state === "refused" ? null : dialog(),
  );

  settleLog();

  const question = document.querySelector("dialog");
  if (question && !question.open) question.showModal();
}

function titleOf(context: ViewContext): string {
  const silence = describeSilence(context);
  if (silence) return `⚠ ${silence} · Flotilla`;

  const { place, name } = address;
  const machine = place === "machine" && addressedMachine(context);
  const page = (machine ? callMachine(machine) : name) || menu.find(([one]) => one === place)?.[1] || "";
  const isWell = live.state === "live" && verdictOf(context).condition === "well";
  return `${isWell || live.state !== "live" ? "" : "⚠ "}${page} · Flotilla`;
}

function header({ live: { state, problem, isCurrent } }: ViewContext): VNode {
  const connection = {
    first: [mark("changing"), "connecting"],
    live: isCurrent ? [mark("well"), "live"] : [mark("trouble"), "no leader"],
    lost: [mark("trouble"), "connection lost"],
    refused: [mark("resting"), "signed out"],
  }[state];

  const link = ([place, label, within]: (typeof menu)[number]): VNode => {
    const isHere = address.place === place || address.place === within;
    return h(
      "a",
      { key: place, href: formatAddress(place), "aria-current": isHere ? "page" : undefined },
      label,
    );
  };

  return h(
    "header",
    { key: "header" },
    h("a", { class: "brand", href: formatAddress("overview") }, logo, "Flotilla"),
    state === "refused" ? null : h("nav", { "aria-label": "Pages" }, menu.map(link)),
    h("span", { class: "connection", title: problem }, connection),
  );
}

const logo = h(
  "svg",
  { viewBox: "0 0 24 16", "aria-hidden": "true" },
  h("path", { d: "M1 13 5 5v8zM8 13l6-12v12zM17 13l4-7v7zM0 14h24l-2 2H2z" }),
);

function content(context: ViewContext): readonly (VNode | null)[] {
  if (live.state === "refused") return [signIn(live)];
  if (live.state === "first")
    return [h("p", { class: "soft" }, live.problem || "Connecting to the cluster…")];

  return [address.place === "overview" ? null : banner(context), ...views[address.place](context)];
}

function banner(context: ViewContext): VNode | null {
  const silence = describeSilence(context);
  return silence
    ? h(
        "section",
        { class: "outage", key: "silence" },
        h("a", { href: formatAddress("overview") }, silence),
        ". States are unknown.",
      )
    : null;
}

function signIn({ problem, code }: Live): VNode {
  const enter = (event: Event): void => {
    event.preventDefault();
    connectWith(String(new FormData(event.target as HTMLFormElement).get("token")).trim());
  };

  const title = h("h1", { tabindex: -1 }, "Sign in");
  const why = h("p", { class: "problem", role: "alert" }, problem);

  // The port of `flotillactl ui` takes no token.
  if (code === "key-required") return h("div", { class: "sign-in" }, title, why);

  return h(
    "form",
    { class: "sign-in", onsubmit: enter },
    title,
    knownToken() && why,
    h(
      "p",
      {},
      "An API token is required. Run ",
      h("code", {}, "flotillactl ui"),
      " to sign in automatically, or create a token with ",
      h("code", {}, "flotillactl token create NAME --role read"),
      ".",
    ),
    h(
      "label",
      {},
      "Token",
      h("input", { name: "token", type: "password", autocomplete: "off", required: true }),
    ),
    h("button", { type: "submit", class: "main" }, "Sign in"),
  );
}

addEventListener("hashchange", () => {
  const before = address;
  const token = takeTokenFromAddress();
  if (token) connectWith(token);

  address = parseAddress(location.hash);
  if (before.place === address.place && before.name === address.name) return drawPage();

  closeDialog();
  drawPage();

  // Behave like a page load: scroll to the top, and focus the title.
  scrollTo(0, 0);
  document.querySelector<HTMLElement>("h1")?.focus();
});

addEventListener(
  "scroll",
  () => {
    const more = document.querySelector<HTMLElement>("button.more");
    if (more && more.getBoundingClientRect().top < innerHeight + AHEAD_PX) more.click();
  },
  { passive: true },
);

document.addEventListener("visibilitychange", () => (document.hidden ? closeLog() : redraw()));

// A page in the back-forward cache would hold its connections, and misses changes.
addEventListener("pagehide", () => live.end());
addEventListener("pageshow", ({ persisted }) => persisted && connectWith(knownToken()));
setInterval(() => document.hidden || redraw(), CLOCK_MS);
connectWith(takeTokenFromAddress() ?? knownToken());
