import type { Scene } from "./actions.ts";
import { type Address, formatAddress, type Place, parseAddress } from "./address.ts";
import { dialog, lastChange } from "./dialog.ts";
import { eventsView } from "./events.ts";
import { machinesView, machineView } from "./machines.ts";
import { overview, verdictOf } from "./overview.ts";
import { draw, h, mark, type Shape } from "./pieces.ts";
import { connect, keepToken, knownToken, type Live, takeTokenFromAddress } from "./requests.ts";
import { unitsView, unitView } from "./units.ts";
import { volumesView } from "./volumes.ts";

/** Time between two drawings where nothing is new, in milliseconds: ages grow, and remaining times run out. */
const CLOCK_MS = 1_000;
/** The end of a list counts as seen this far below the window, in pixels. */
const AHEAD_PX = 800;

const views: Readonly<Record<Place, (scene: Scene) => readonly (Shape | null)[]>> = {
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

takeTokenFromAddress();
let address: Address = parseAddress(location.hash);
let isDue = false;
let live: Live = connect(redraw);

function redraw(): void {
  if (isDue) return;
  isDue = true;
  requestAnimationFrame(() => {
    isDue = false;
    drawPage();
  });
}

function drawPage(): void {
  const scene: Scene = { live, address, nowMs: live.nowMs(), redraw };
  document.title = titleOf(scene);
  draw(
    document.body,
    header(scene),
    h("main", { key: "main", id: "main", tabindex: -1 }, content(scene)),
    // Read aloud when it changes, and only then.
    h(
      "p",
      { key: "said", class: "unseen", role: "status" },
      live.state === "live" ? verdictOf(scene).words : "",
    ),
    h("p", { key: "done", class: "done", role: "status" }, lastChange()),
    dialog(),
  );
  const question = document.querySelector("dialog");
  if (question && !question.open) question.showModal();
}

function titleOf(scene: Scene): string {
  const { place, name } = address;
  const page = name || menu.find(([one]) => one === place)?.[1] || "";
  const isWell = live.state === "live" && verdictOf(scene).standing === "well";
  return `${isWell || live.state !== "live" ? "" : "⚠ "}${page} · Flotilla`;
}

function header({ live: { state, problem } }: Scene): Shape {
  const words = { first: "connecting", live: "live", lost: "connection lost", refused: "signed out" }[state];
  const standing = { first: "changing", live: "well", lost: "trouble", refused: "resting" } as const;
  const link = ([place, label, within]: (typeof menu)[number]): Shape => {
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
    h("span", { class: "connection", title: problem }, mark(standing[state]), words),
  );
}

const logo = h(
  "svg",
  { viewBox: "0 0 24 16", "aria-hidden": "true" },
  h("path", { d: "M1 13 5 5v8zM8 13l6-12v12zM17 13l4-7v7zM0 14h24l-2 2H2z" }),
);

function content(scene: Scene): readonly (Shape | null)[] {
  switch (scene.live.state) {
    case "refused":
      return [signIn(scene.live.problem)];
    case "first":
      return [h("p", { class: "soft" }, scene.live.problem || "Connecting to the cluster…")];
    case "live":
    case "lost":
      return views[address.place](scene);
  }
}

function signIn(problem: string): Shape {
  const enter = (event: Event): void => {
    event.preventDefault();
    const token = new FormData(event.target as HTMLFormElement).get("token");
    if (typeof token !== "string" || token.trim() === "") return;
    keepToken(token.trim());
    live.end();
    live = connect(redraw);
    redraw();
  };
  const why = knownToken() === undefined ? "" : problem;
  return h(
    "form",
    { class: "sign-in", onsubmit: enter },
    h("h1", { tabindex: -1 }, "Sign in"),
    why === "" ? null : h("p", { class: "problem", role: "alert" }, why),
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
  takeTokenFromAddress();
  address = parseAddress(location.hash);
  drawPage();
  if (before.place === address.place && before.name === address.name) return;
  // As with a page of its own: it begins at its title.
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
setInterval(() => document.hidden || redraw(), CLOCK_MS);
redraw();
