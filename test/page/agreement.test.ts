// The web UI must give the command line's answer. This test takes a simulated cluster through failures and operations,
// in an order and with targets that FLOTILLA_SEED selects. After each step it stops the cluster's clock, runs the real
// client, and compares every screen with its output (agreement.ts).

import { test } from "uvu";
import * as assert from "uvu/assert";
import { buildClient, runClient } from "../cli/flotillactl.ts";
import { machine } from "../core/cluster/state.ts";
import { missing, skipFileIf } from "../needs.ts";
import { createRandom } from "../tools/sim/clock.ts";
import { askCommands, findDifferences, visit } from "./agreement.ts";
import { openBrowser } from "./browser.ts";
import { showCluster } from "./shown-cluster.ts";

skipFileIf(missing("chromium"));

const seed = Number(process.env["FLOTILLA_SEED"] ?? 1);
const random = createRandom(seed);
const pick = <Item>(items: readonly Item[]): Item => items[Math.floor(random() * items.length)];

const service = "[Service]\nExecStart=/bin/x\n";
const data = (name: string) =>
  `[X-Flotilla]\nData=/var/lib/${name}\nDataStandby=btrfs\nDataInterval=10s\nFailoverDelay=0\n`;
const part = `${service}[Unit]\nX-ComposeProject=shop\n`;

const enrolled = [1, 2, 3].map((n) =>
  machine(`${n}a`.repeat(16), { name: `m${n}`, address: `192.0.2.${n}` }),
);

const units = {
  "pinned.service": `${service}[X-Fleet]\nMachineID=${enrolled[2].id}\n`,
  "db.service": `${service}${data("db")}`,
  "notes.service": `${service}StateDirectory=notes\n`,
  "web.service": `${service}[X-Flotilla]\nHealthCheck=tcp:81\n`,
  "mail.service": service,
  "job.service": `${service}Type=oneshot\n`,
  "agent.service": `${service}[X-Fleet]\nGlobal=true\n`,
  "shop.service": `${part}${data("shop")}`,
  "shop-app.service": `${part}X-ComposeService=app\nRequires=shop.service\n`,
};

const [browser, cluster, client] = await Promise.all([
  openBrowser(),
  showCluster(enrolled, true),
  buildClient(),
]);
const { state } = cluster.replica;
const standbyOf = (unit: string): string => state.newestData.get(unit)?.copy?.machine;
const flotillactl = (...args: string[]) =>
  runClient(client.file, args, { endpoint: `unix://${cluster.socket}` });

test.after(() => Promise.all([browser.close(), cluster.end(), client.remove()]));

/** Jobs end at once, and a copy succeeds if its standby is on. */
function equip({ link, become }): void {
  const { start } = link;
  link.authorizeReplication = async () => {};
  link.markData = async () => "restored";

  link.start = async (unit: string) => {
    const [, saved] = /^flotilla-backup@(.*\.service)$/.exec(unit) ?? [];
    if (saved === undefined && unit !== "job.service") return start(unit);

    const isGood = saved === undefined || standbyOf(saved) in cluster.machines;
    become(unit, "activating");
    become(unit, isGood ? "inactive" : "failed", { startedAtMs: cluster.clock.wall(), isGood });
    return isGood ? "done" : "failed";
  };
}

/** Lets time pass for the cluster, and runs the copies that its timers would start. */
async function pass(seconds: number): Promise<void> {
  for (let left = seconds; left > 0; left -= 5) {
    for (const name of ["db.service", "shop.service"]) {
      const home = cluster.machines[cluster.home(name)];
      if (home?.active.get(name) === "active") await home.link.start(`flotilla-backup@${name}`);
    }

    await cluster.advance(Math.min(5, left) * 1000);
  }
}

/** Lets time pass until the work has ended. */
async function during<Result>(work: Promise<Result>): Promise<Result> {
  const pause = () => new Promise<"due">((resolve) => setTimeout(resolve, 20, "due"));
  while ((await Promise.race([work, pause()])) === "due") await cluster.advance(200);
  return work;
}

const differences: string[] = [];

async function compare(step: string, subject: string): Promise<void> {
  const pages = [...new Set([subject, pick(["db.service", "shop.service", "web.service", "job.service"])])];
  const found = await findDifferences(browser, await askCommands(flotillactl, pages));
  differences.push(...found.map((difference) => `${step}: ${difference}`));

  const folder = process.env["FLOTILLA_PICTURES"];
  for (const place of folder
    ? ["overview", "units", `machine/${cluster.home(subject)}`, `unit/${subject}`]
    : []) {
    await visit(browser, place);
    await browser.picture(`${folder}/${`${step} ${place.split("/")[0]}`.replaceAll(/\W+/g, "-")}.png`);
  }
}

async function drain(step: string, id: string, unit: string): Promise<void> {
  const set = (isDrained: boolean) =>
    during(
      cluster.ask("POST", `/v1/machines/${id}/drain`, { body: { isDrained, acceptDataLoss: isDrained } }),
    );
  assert.is((await set(true)).status, 200);
  await pass(20);
  await compare(step, unit);
  assert.is((await set(false)).status, 200);
}

async function powerOff(step: string, unit: string, id: string): Promise<void> {
  const back = cluster.cutOff(id);
  await pass(2);
  await compare(`${step}, at first`, unit);
  await pass(30);
  await compare(step, unit);
  equip(back());
}

const click = (selector: string) =>
  browser.until(
    `[...document.querySelectorAll("${selector}")].some((one) => one.textContent === "Move" && !one.click())`,
    60_000,
  );

/** Moves a unit with its button and then with the command. Both must succeed, or give the same reason. */
async function move(step: string, unit: string): Promise<void> {
  await visit(browser, `unit/${unit}`);
  await click(".actions button");
  await click("dialog button");

  const outcome = `document.querySelector("dialog .problem")?.innerText ?? (!document.querySelector("dialog [type=submit]") && "done")`;
  const shown = await during(browser.until<string>(outcome, 60_000).catch(() => "no outcome"));
  await browser.press("Escape");

  const { exitCode, stderr } = await during(flotillactl("move", unit));
  const expected =
    exitCode === 0
      ? ["done"]
      : stderr
          .trim()
          .split("\n")
          .map((line) => line.replace(/^(Error|Hint): /, "").trim());
  for (const line of expected) {
    if (!shown.includes(line))
      differences.push(`${step}: the dialog has "${shown}", and the command "${line}"`);
  }

  await pass(5);
  await compare(step, unit);
}

const steps: Readonly<Record<string, (step: string) => Promise<void>>> = {
  "a drain": (step) => drain(step, pick(enrolled.slice(0, 2)).id, "db.service"),
  "a stuck drain": (step) => drain(step, enrolled[2].id, "pinned.service"),
  "a failover": async (step) => {
    const unit = pick(["db.service", "shop.service"]);
    await powerOff(step, unit, cluster.home(unit));
    await pass(30);
    assert.ok(state.newestData.get(unit).lostWrites?.length, "it has lost writes");
    await compare(`${step}, afterwards`, unit);
  },
  "a dead standby": (step) => {
    const unit = pick(["db.service", "shop.service"]);
    return powerOff(step, unit, standbyOf(unit));
  },
  "a service that waits for its machine": (step) =>
    powerOff(step, "notes.service", cluster.home("notes.service")),
  "a stop": async (step) => {
    const unit = pick(["db.service", "mail.service", "shop-app.service"]);
    await during(cluster.requests.desire([unit], "loaded", `${step} begins`));
    await pass(5);
    await compare(step, unit);
    await during(cluster.requests.desire([unit], "launched", `${step} ends`));
  },
  "a failing health check": async (step) => {
    const machines = Object.values(cluster.machines);
    for (const { sick } of machines) sick.set("81", { kind: "bad", reason: "refused" });
    await pass(40);
    await compare(step, "web.service");
    for (const { sick } of machines) sick.clear();
  },
  "a move of a completed job": (step) => move(step, "job.service"),
  "a refused move": (step) => move(step, "notes.service"),
};

test("every screen agrees with the commands", async () => {
  for (const one of Object.values(cluster.machines)) equip(one);
  await cluster.start(units);
  await pass(30);
  await browser.look({ width: 1100, height: 1300, isStill: true });
  await browser.open(await cluster.addressFor("operate"));
  await browser.until(`document.querySelector(".fleet") !== null`, 60_000);
  await compare("the start", "db.service");

  const order = Object.entries(steps)
    .map((entry) => ({ entry, rank: random() }))
    .sort((a, b) => a.rank - b.rank);
  for (const {
    entry: [step, take],
  } of order) {
    await take(step);
    await pass(40);
  }

  assert.equal(differences, [], `seed ${seed}`);
});

test.run();
