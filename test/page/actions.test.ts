import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createSecret } from "../../src/cli/commands/token.ts";
import { servePage } from "../../src/cli/commands/ui.ts";
import { systemClock } from "../../src/util/clock.ts";
import { missing, skipFileIf } from "../needs.ts";
import { type Browser, openBrowser } from "./browser.ts";
import { type ShownCluster, showCluster } from "./shown-cluster.ts";

// The buttons, the dialogs, signing in, and many tabs.

skipFileIf(missing("chromium"));

const service = "[Service]\nExecStart=/bin/x\n";
const LIMIT_MS = 60_000;
let browser: Browser;
let cluster: ShownCluster;
let address: string;

test.before(async () => {
  [browser, cluster] = await Promise.all([openBrowser(), showCluster(2)]);
  cluster.machineRequests.journal = async function* (_leader, _options, machine) {
    yield Buffer.from(`no licence on ${machine}\n`);
  };

  address = await cluster.addressFor("operate");
});

test.before.each(async () => {
  await browser.open("about:blank");
  await browser.open(address);
  await shows("header", /live/);
});

test.after(async () => {
  await browser?.close();
  await cluster?.end();
});

const textOf = (selector: string) => `document.querySelector("${selector}")?.innerText`;

const shows = (selector: string, pattern: RegExp, tab = browser): Promise<string> =>
  tab.until(`${pattern}.test(${textOf(selector)} ?? "") && ${textOf(selector)}`, LIMIT_MS);

const buttonsIn = (selector: string) => `[...document.querySelectorAll("${selector} button")]`;

const press = (selector: string, label: string, tab = browser) =>
  tab.until(`${buttonsIn(selector)}.some((one) => one.textContent === "${label}" && !one.click())`, LIMIT_MS);

async function visit(name: string, tab = browser): Promise<void> {
  await tab.run(`location.hash = "#/${name.includes(".") ? "unit" : "machine"}/${name}"`);
  await shows("h1", new RegExp(name), tab);
}

async function act(name: string, label: string, tab = browser): Promise<void> {
  await visit(name, tab);
  await press(".actions", label, tab);
  await press("dialog[open]", label, tab);
}

const desiredOf = (name: string) => cluster.replica.state.units.get(name)?.desired;
const homeOf = (name: string) => cluster.machines[cluster.home(name) ?? ""]!;
const otherOf = (name: string) => (cluster.home(name) === "w1" ? "w2" : "w1");

/** The unit fails on the machine as soon as `due` has resolved. */
function failOn({ link, become }: ReturnType<typeof homeOf>, name: string, due?: Promise<unknown>): void {
  link.readFailure = async () => ({ result: "exit-code", status: 3 });
  for (const verb of ["start", "restart"] as const) {
    const usual = link[verb];
    link[verb] = async (unit) => {
      if (unit !== name) return usual(unit);

      become(unit, "activating");
      await due;
      become(unit, "failed");
      return "failed";
    };
  }
}

/** Counts the page's changes by their keys, and loses the first answers. */
const loseAnswers = (count: number) =>
  browser.run(`{
    const usual = fetch;
    let left = ${count};
    window.keys = new Set();
    window.fetch = async (path, options) => {
      const response = await usual(path, options);
      if (options.method !== "POST") return response;

      keys.add(options.headers["Idempotency-Key"]);
      if (left-- > 0) throw new TypeError("Failed to fetch");
      return response;
    };
  }`);

test("two clicks and a lost answer restart a unit once, and the page says so", async () => {
  await cluster.start({ "once.service": service });
  await loseAnswers(1);
  await visit("once.service");
  await press(".actions", "Restart");
  await shows("dialog[open]", /Restart once/);
  await browser.run(`for (const _ of [1, 2]) document.querySelector("dialog .main").click()`);

  await shows(".done", /once.service has restarted/);
  assert.is(await browser.run("keys.size"), 1);
  assert.is(homeOf("once.service").done.filter((step) => step === "restart once.service").length, 1);
});

/** As after the computer has slept: the wall clock has advanced, and no timer has. */
const sleepAnHour = "{ const { now } = Date; Date.now = () => now() + 3_600_000; }";

test("the outcome is unknown if no answer arrives, and a request is not repeated after a sleep", async () => {
  await browser.run(`{
    const usual = fetch;
    window.changes = 0;
    window.fetch = async (path, options) => {
      const response = await usual(path, options);
      if (options.method === undefined || options.method === "GET") return response;

      changes++;
      ${sleepAnHour}
      throw new TypeError("Failed to fetch");
    };
  }`);
  await act("once.service", "Stop");

  await shows("dialog .problem", /^the outcome is unknown.*\nHint: the request may have arrived/);
  assert.is(desiredOf("once.service"), "loaded");
  assert.is(await browser.run("changes"), 1);
});

for (const [absence, simulation] of Object.entries({
  "a sleep": sleepAnHour,
  "the back-forward cache": `dispatchEvent(new PageTransitionEvent("pageshow", { persisted: true }))`,
})) {
  test(`after ${absence}, the page is not live until it has read the whole state again`, async () => {
    await browser.run(
      `window.usual = fetch; window.fetch = () => Promise.reject(new TypeError()); ${simulation}`,
    );
    await shows("header", /connection lost|connecting/);
    await browser.run("void (window.fetch = usual)");
    await shows("header", /live/);
  });
}

test("a question is withdrawn when somebody else moves its unit", async () => {
  await cluster.start({ "taken.service": service });
  await visit("taken.service");
  await press(".actions", "Move");
  await shows("dialog[open]", /will stop on/);

  const other = otherOf("taken.service");
  await cluster.requests.move("taken.service", other, "move-taken");
  await shows("dialog .problem", /changed meanwhile/);
  assert.is(await browser.run(`document.querySelector("dialog .main")`), null);
});

test("a late failure waits until another unit's dialog is closed", async () => {
  await cluster.start({ "slow.service": service, "other.service": service });
  const timer = new EventTarget();
  failOn(homeOf("slow.service"), "slow.service", once(timer, "due"));

  await act("slow.service", "Restart");
  await shows("dialog", /waiting for slow.service/);
  await press("dialog", "Close");
  await visit("other.service");
  await press(".actions", "Stop");

  timer.dispatchEvent(new Event("due"));
  await browser.until(`performance.getEntries().some(({ name }) => name.includes("/v1/journal"))`, LIMIT_MS);
  await browser.run("new Promise((resolve) => setTimeout(() => requestAnimationFrame(resolve), 100))");
  assert.is(await browser.run(textOf("dialog h2")), "Stop other.service?");

  await press("dialog", "Stop");
  await shows("dialog .problem", /slow.service failed on .*no licence/s);
  assert.equal(await browser.run(`${buttonsIn("dialog")}.map((one) => one.textContent)`), ["Close"]);
  assert.is(desiredOf("other.service"), "loaded");
  await cluster.requests.destroy(["slow.service"], "destroy-slow");
});

test("Back closes a dialog", async () => {
  await visit("other.service");
  await press(".actions", "Start");
  await shows("dialog[open]", /Start other/);
  await browser.run("history.back()");
  await browser.until(`!document.querySelector("dialog")`, LIMIT_MS);
  assert.is(desiredOf("other.service"), "loaded");
});

test("the move of a completed job ends", async () => {
  await cluster.start({ "job.service": "[Service]\nType=oneshot\nExecStart=/bin/x\n" });
  homeOf("job.service").become("job.service", "inactive", {
    startedAtMs: cluster.clock.wall(),
    isGood: true,
  });
  await browser.until(
    `fetch("/v1/units?names=job.service", { headers: { Authorization: "Bearer " + sessionStorage["flotilla-token"] } })
    .then((answer) => answer.json()).then(({ units }) => units[0].rests === "done")`,
    LIMIT_MS,
  );

  const to = otherOf("job.service");
  await act("job.service", "Move");
  await shows(".done", new RegExp(`job.service moved to ${to}`));
  assert.is(cluster.home("job.service"), to);
});

test("a failed move has the program's error from the target", async () => {
  await cluster.start({ "picky.service": service });
  const to = otherOf("picky.service");
  failOn(cluster.machines[to]!, "picky.service");

  await act("picky.service", "Move");
  await shows(
    "dialog .problem",
    new RegExp(`failed to start on ${to}.*\n +no licence on ${to}\nHint: `, "s"),
  );
});

test("a move that would leave files behind is refused", async () => {
  await cluster.start({ "wiki.service": `${service}StateDirectory=wiki\n` });
  const from = cluster.home("wiki.service") ?? "";
  for (const [id, { link }] of Object.entries(cluster.machines)) {
    link.lookAhead = async (_mounts, _units, questions = []) => ({
      answers: new Map(questions.map((question) => [question, id === from ? "present" : "empty"])),
    });
  }

  await act("wiki.service", "Move");
  await shows("dialog .problem", /\/var\/lib\/wiki.*\nHint: /s);
  assert.is(cluster.home("wiki.service"), from);
  await cluster.requests.destroy(["wiki.service"], "destroy-wiki");
});

test("a stuck drain names its units, with the command's hint", async () => {
  await cluster.start({ "bound.service": `${service}[X-Fleet]\nMachineMetadata=disk=hdd\n` });
  await act("w1", "Drain");
  await shows(
    "dialog .problem",
    /cannot leave machine w1.*\n +bound.service: .*flotillactl stop bound.service/s,
  );

  await press("dialog", "Close");
  await act("w1", "Undrain");
  await shows(".done", /w1.* accepts units again/);
});

test("a restart names the health check that it waits for", async () => {
  await cluster.start({
    "api.service": `${service}[X-Flotilla]\nHealthCheck=tcp:81\nHealthStartPeriod=1h\n`,
  });
  const { sick } = homeOf("api.service");
  sick.set("81", { kind: "bad", reason: "refused" });

  await act("api.service", "Restart");
  await shows("dialog", /Waiting for the health check of api.service.*tcp:81/s);
  sick.clear();
  await shows("dialog", /api.service has restarted/);
});

test("a refused stop has the hint about dependents, and a derived unit has no buttons", async () => {
  await cluster.start({
    "base.service": service,
    "top.service": `${service}[Unit]\nRequires=base.service\n`,
    "db.service": `${service}[X-Flotilla]\nData=/var/lib/db\nDataStandby=btrfs\n`,
  });

  await act("base.service", "Stop");
  await shows("dialog .problem", /top.service.*\nHint: also stop or unload the units that require it/s);

  await visit("flotilla-backup@db.service");
  assert.is(await browser.run(`${buttonsIn(".actions")}.length`), 0);
});

test("ten windows that links have opened are live, also after the one with the streams is closed", async () => {
  const tabs: Browser[] = [];
  await cluster.start({ "shared.service": service });

  try {
    for (let count = 1; count < 10; count++) {
      const tab = await browser.newTab();
      tabs.push(tab);
      await tab.open(new URL("#/unit/shared.service", address).href);
      await shows(".actions", /Stop/, tab);
    }

    await tabs.pop()?.close();
    await act("shared.service", "Stop", tabs[2]);
    await shows(".done", /shared.service loaded on/, tabs[2]);
    for (const tab of tabs) await shows(".actions", /^Start$/, tab);

    await browser.run(`location.hash = "#/events?q=shared"`);
    const lines = (await shows(".events", /shared/)).split("\n").filter((line) => /shared/.test(line));
    const events = cluster.replica.state.events.filter(({ unit }) => unit === "shared.service");
    assert.is(lines.length, events.length);
  } finally {
    for (const tab of tabs) await tab.close();
  }
});

test("after a restart of ui, the old tab asks for the new URL and accepts it", async () => {
  const connection = { endpoint: { kind: "unix", path: cluster.socket }, clock: systemClock } as const;
  const serve = (port: number) => servePage(connection, port, async () => undefined);

  let server = await serve(0);
  try {
    await browser.open(server.address);
    await shows("header", /live/);
    server.end();
    server = await serve(Number(new URL(server.address).port));

    assert.not.match(await shows("main", /Open the URL/), "token");
    await browser.open(server.address);
    await shows("header", /live/);

    server.dismiss("Signed out: revoked.");
    await shows("main", /^Sign in\s+Signed out: revoked.$/);
  } finally {
    server.end();
  }
});

test("a member's page asks again after a malformed token", async () => {
  const member = createServer((request, response) => cluster.handle(request, response, "anybody"));
  await once(member.listen(0, "127.0.0.1"), "listening");

  const { secret, sha256 } = await createSecret();
  await cluster.ask("POST", "/v1/tokens", { body: { name: "colleague", role: "read", sha256 } });

  const signIn = async (token: string) => {
    await shows("form", /token create/);
    await browser.run(`document.querySelector("input").value = "${token}"`);
    await press("form", "Sign in");
  };

  try {
    await browser.open(`http://127.0.0.1:${member.address().port}/`);
    await signIn("abc…");
    await shows("form", /no such token/);
    await signIn(secret);
    await shows("header", /live/);
  } finally {
    member.close().closeAllConnections();
  }
});

test.run();
