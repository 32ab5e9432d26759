import { test } from "uvu";
import * as assert from "uvu/assert";
import { holdStop } from "../core/leader/link.ts";
import { missing, skipFileIf } from "../needs.ts";
import { type Browser, openBrowser } from "./browser.ts";
import { allowCopies, type ShownCluster, showCluster } from "./shown-cluster.ts";

skipFileIf(missing("chromium"));

const service = "[Service]\nExecStart=/bin/x\n";
let browser: Browser;
let cluster: ShownCluster;

test.before(async () => {
  [browser, cluster] = await Promise.all([openBrowser(), showCluster(3)]);
  await cluster.start({
    "redis.service": `${service}[Unit]\nRequiresMountsFor=/srv/d\n`,
    "srv-d.mount": "[Mount]\nWhat=/dev/d\nWhere=/srv/d\nType=ext4\n",
    "nowhere.service": `${service}[X-Fleet]\nMachineMetadata=disk=none\n`,
    "web@1.service": service,
    "web@2.service": service,
  });

  await cluster.requests.desire(["nowhere.service"], "inactive", "rest");
});

test.after(async () => {
  await browser?.close();
  await cluster?.end();
});

const h1 = `document.querySelector("h1")?.textContent`;
const shows = (text: string) => `document.querySelector("main").innerText.includes(${JSON.stringify(text)})`;

const press = (label: string) =>
  browser.until(`(() => {
    const button = [...document.querySelectorAll("button")].findLast((one) => one.textContent.startsWith(${JSON.stringify(label)}));
    button?.click();
    return button !== undefined;
  })()`);

test("it says whether all is well, and follows a failure", async () => {
  await browser.open(await cluster.addressFor("read"));
  assert.is(await browser.until(h1), "Cluster is healthy");
  assert.match(await browser.until(`document.querySelector(".fleet").textContent`), "redis");
  assert.not.match(await browser.run<string>("location.href"), /token/);

  const home = cluster.machines[cluster.home("web@1.service") ?? ""];
  home?.become("web@1.service", "failed");
  await browser.until(`${h1} !== "Cluster is healthy"`);
  assert.ok(await browser.run(shows("web@1.service failed on w")));

  home?.become("web@1.service", "active");
  await browser.until(`${h1} === "Cluster is healthy"`);
});

test("it shows an outage from its first moment to its end", async () => {
  const from = cluster.home("redis.service") ?? "";
  const back = cluster.cutOff(from);
  await browser.until(shows("became unreachable"));
  await browser.until(shows("left"));
  await browser.until(shows("machine still down, services back after"), 20_000);
  assert.ok(await browser.run(shows("redis.service → w")));

  back();
  await browser.until(shows(`${from} came back`), 20_000);
  await browser.until(shows("resolved after"));
});

test("an outage that outlasts its machine's return stays in the headline, and in time order", async () => {
  await cluster.start({
    "slow.service": `${service}[X-Flotilla]\nHealthCheck=tcp:81\nHealthStartPeriod=1h\n`,
  });

  const from = cluster.home("slow.service");
  const back = cluster.cutOff(from);
  const others = Object.values(cluster.machines);
  for (const { sick } of others) sick.set("81", { kind: "bad", reason: "refused" });

  const card = `document.querySelector(".outage")`;
  await browser.until(shows("slow.service → w"), 60_000);
  back();

  await browser.until(`${card}.innerText.includes("came back") && !${shows("Needs attention")}`, 60_000);

  const headline = await browser.run(h1);
  for (const { sick } of others) sick.clear();
  await browser.until(`${card}.innerText.includes("resolved after")`, 60_000);

  const times = await browser.run(`[...${card}.querySelectorAll("time")].map((time) => time.dateTime)`);
  assert.is(times.length, 4);
  assert.equal([headline, times], ["Outage in progress", times.toSorted()]);
  await browser.until(`${h1} === "Cluster is healthy"`);
});

test("it shows a project with its copy, and its outage during a move", async () => {
  allowCopies(cluster);
  const part = `${service}[Unit]\nX-ComposeProject=shop\n`;

  const container = (name: string) =>
    `${part}X-ComposeService=${name}\nRequires=shop.service\n[X-Flotilla]\n`;

  await cluster.start({
    "shop.service": `${part}[X-Flotilla]\nData=/var/lib/shop\nDataStandby=btrfs\nFailoverDelay=0\n`,
    "shop-db.service": container("db"),
    "shop-web.service": `${container("web")}Port=http:8080\nRoute=shop.example.org\n`,
  });

  const project = `document.querySelector(".project")?.innerText.replace(/\\s+/g, " ")`;
  await browser.until(`${project}?.includes(" ago")`, 60_000);

  const from = cluster.home("shop.service") ?? "";
  const to = cluster.replica.state.newestData.get("shop.service")?.copy?.machine ?? "";

  const place = (id: string) =>
    `https://shop.example.org http://192.0.2.${id.slice(1)}:8080 Machine ${id} Standby`;

  assert.match(
    await browser.run(project),
    new RegExp(`^shop Services db \\w+ web \\w+ Address ${place(from)} ${to} Latest copy .+ ago$`),
  );

  const release = holdStop(cluster.machines[from], "shop.service");
  const moved = cluster.requests.move("shop.service", to, "move");
  await browser.until(`${h1} === "Outage during a move"`, 30_000);
  await browser.until(`${shows(`Project shop is moving to ${to}`)} && ${shows("down for")}`);
  release();
  await moved;
  await browser.until(`!${shows("Project shop is moving")} && ${project}.includes("${place(to)}")`, 60_000);
  assert.is.not(await browser.run(h1), "Outage during a move");
});

test("it shows lost writes with the command that reads them, also after a reload", async () => {
  const { backups, newestData } = cluster.replica.state;
  const from = cluster.home("shop.service") ?? "";
  await browser.until(`/Latest copy\\s.+ ago/.test(document.querySelector(".project").innerText)`, 60_000);
  assert.is(backups.get("shop.service")?.machine, from);

  for (const { link } of Object.values(cluster.machines)) link.markData = async () => "restored";
  const back = cluster.cutOff(from);
  await browser.until(shows("perhaps with lost writes"), 120_000);
  await browser.open(await cluster.addressFor("read"));

  const card = await browser.until(`document.querySelector(".loss")?.innerText`);
  assert.match(card, /^shop may have lost up to \d+ s of writes/);
  assert.match(
    card,
    `flotillactl cp --from ${from}:${newestData.get("shop.service")?.paths?.directory} shop:/ ./shop-lost`,
  );

  back().link.authorizeReplication = async () => {};
  await browser.until(shows("To read them:"), 20_000);
});

test("the headline counts what is red, which comes before the past outages", async () => {
  const home = cluster.machines[cluster.home("web@1.service")];
  home.become("web@1.service", "failed");
  await browser.until(shows("web@1.service failed on w"));

  const [headline, cards] = await browser.run(
    `[${h1}, [...document.querySelectorAll(".outage, .troubles > li")].map((card) => !card.matches(".over"))]`,
  );

  home.become("web@1.service", "active");
  const red = cards.filter(Boolean);
  assert.is(headline, `${red.length} problems need attention`);
  assert.equal(cards.slice(0, red.length), red);
});

test("who may only read sees no way to change anything, and who may more is asked first", async () => {
  await browser.run(`location.hash = "#/unit/redis.service"`);
  await browser.until(`${h1} === "redis.service"`);
  assert.is(await browser.run(`document.querySelectorAll(".actions").length`), 0);

  await browser.open(await cluster.addressFor("operate"));
  await browser.until(h1);
  await browser.run(`location.hash = "#/unit/redis.service"`);
  await press("Stop");
  await browser.until(`document.querySelector("dialog[open]")?.innerText.includes("remain loaded")`);
  await browser.press("Escape");
  await browser.until(`!document.querySelector("dialog")`);
  assert.is(cluster.replica.state.units.get("redis.service")?.desired, "launched");

  await press("Stop");
  await browser.until(`document.querySelector("dialog[open]") !== null`);
  await press("Stop");
  await browser.until(shows("loaded, not running"));
  assert.is(cluster.replica.state.units.get("redis.service")?.desired, "loaded");
});

const confirm = async (button: string) => {
  await browser.until(`!document.querySelector("dialog")`, 60_000);
  await press(button);
  await browser.until(`document.querySelector("dialog[open]") !== null`);
  await press(button);
};

test("a project's buttons reach its containers, and report a failure", async () => {
  const part = `${service}[Unit]\nX-ComposeProject=blog\n`;
  await cluster.start({
    "blog.service": part,
    "blog-web.service": `${part}X-ComposeService=web\nRequires=blog.service\n`,
  });
  await browser.run(`location.hash = "#/unit/blog.service"`);
  await browser.until(shows("1 running"));

  await confirm("Stop");
  await browser.until(shows("1 stopped"), 60_000);

  const { link, become } = cluster.machines[cluster.home("blog.service")];
  link.readFailure = async () => ({ result: "exit-code", status: 3 });
  for (const verb of ["start", "restart"]) {
    link[verb] = async (unit) => {
      become(unit, unit === "blog-web.service" ? "failed" : "active");
      return "done";
    };
  }

  await confirm("Start");
  assert.match(
    await browser.until(`document.querySelector("dialog .problem")?.innerText`, 60_000),
    "blog-web.service failed",
  );
  await press("Close");
});

test("a failed unit's page has the cause, and a log that follows from its end", async () => {
  const entry = (time: number, MESSAGE: string) =>
    Buffer.from(
      `${JSON.stringify({ __REALTIME_TIMESTAMP: `${time}`, _SYSTEMD_UNIT: "blog-web.service", MESSAGE })}\n`,
    );

  cluster.machineRequests.logEntries = async function* (_, { follow, sinceUs }) {
    if (follow && sinceUs <= 101) yield entry(101, "\x1b[31m<b>no database</b>\x1b[0m");
    for (let time = 100; sinceUs === 0 && time > 0; time--) yield entry(time, `line ${time}`);
  };

  await browser.run(`location.hash = "#/unit/blog-web.service"`);
  await browser.until(`${h1} === "blog-web.service" && ${shows("Last failure: exit status 3")}`);

  const log = `document.querySelector(".log")`;
  await browser.until(`/line 100\\n.* [|] <b>no database<.b>$/.test(${log}.textContent)`);
  assert.ok(await browser.run(`${log}.scrollTop + ${log}.clientHeight > ${log}.scrollHeight - 2`));

  await browser.run(`document.querySelector("input").focus()`);
  await browser.send("Input.insertText", { text: "LINE 42" });
  await browser.until(`/^.* line 42$/.test(${log}.textContent)`);
});

test("events are found by the words of the cards and by time, and a machine by its name or address", async () => {
  const search = async (text: string) => {
    await browser.run(`location.hash = "#/events?q=${encodeURIComponent(text)}"`);
    await browser.until(`document.querySelector("input")?.value === ${JSON.stringify(text)}`);
    return browser.run<string[]>(
      `[...document.querySelectorAll(".events li")].map((line) => line.innerText)`,
    );
  };

  const [line] = await search("unreachable");
  assert.match(line, /is (lost|suspect)/);
  assert.ok(await browser.run(`document.querySelector(".events li .trouble") !== null`));
  assert.ok((await search(/\d+:\d+:\d+/.exec(line)[0])).includes(line));
  assert.equal(await search("no such words"), []);
  assert.ok(await browser.run(shows("No matching events.")));

  await browser.run(`location.hash = "#/machine/192.0.2.2"`);
  await browser.until(`${h1} === "w2" && document.title.includes("w2 ·")`);
});

test("a project's page has the revisions of its containers", async () => {
  await browser.run(`location.hash = "#/unit/shop.service"`);
  await browser.until(
    `/Revisions of shop-db.service\\s.*\\s*Revision 1, current/.test(document.body.innerText)`,
  );
});

test("it fits a telephone, and everybody can read it", async () => {
  for (const isDark of [false, true]) {
    await browser.look({ width: 360, height: 700, isDark, isStill: true });
    for (const place of [
      "overview",
      "units",
      "machines",
      "volumes",
      "events",
      "unit/redis.service",
      "unit/blog.service",
      "machine/w1",
    ]) {
      await browser.run(`location.hash = "#/${place}"`);
      await browser.run("new Promise(requestAnimationFrame)");
      assert.is(await browser.run("document.documentElement.scrollWidth"), 360, place);
      assert.is(await browser.run(`document.querySelectorAll("h1").length`), 1, place);
      assert.equal(await browser.run(`(${paleTexts})()`), [], `${place}, ${isDark ? "dark" : "light"}`);
      assert.equal(await namelessIn(browser), [], place);
    }
  }

  assert.equal(browser.complaints, []);
});

test("lost writes are no longer shown when their directory is gone", async () => {
  await browser.run(`location.hash = "#/overview"`);
  await browser.until(shows("shop may have lost"));

  const [{ stay }] = cluster.replica.state.newestData.get("shop.service").lostWrites;
  await cluster.leader.propose({ kind: "lost-writes-located", unit: "shop.service", stay, path: null });
  await browser.until(`!${shows("shop may have lost")}`);
});

test("without the key of its address nobody gets anything", async () => {
  const { origin } = new URL(await browser.run<string>("location.href"));
  for (const path of ["/v1/units", "/v1/watch", "/metrics", "/page.js?x"]) {
    assert.is((await fetch(origin + path)).status, 401, path);
  }

  const page = await fetch(`${origin}/`);
  assert.match(page.headers.get("content-security-policy") ?? "", /default-src 'none'/);

  const headers = { "If-None-Match": page.headers.get("etag") ?? "" };
  assert.is((await fetch(`${origin}/`, { headers })).status, 304);
});

test("a global unit is on every tile, and nothing is green once the cluster is silent", async () => {
  await cluster.start({ "agent.service": `${service}[X-Fleet]\nGlobal=true\n` });
  await browser.until(
    `[...document.querySelectorAll(".tile")].every((tile) => tile.querySelector('[title="agent.service"] .well'))`,
  );

  cluster.disconnect();
  await browser.until(`${h1}.startsWith("No answer from the cluster since")`);
  assert.match(await browser.run("document.title"), "⚠ No answer");

  for (const place of ["overview", "units", "machines", "volumes", "unit/shop.service", "machine/w1"]) {
    await browser.run(`location.hash = "#/${place}"`);
    await browser.run("new Promise(requestAnimationFrame)");
    assert.is(await browser.run(`document.querySelectorAll(".mark.well, .actions").length`), 0, place);
  }
});

/** Runs in the page: texts whose contrast with what is behind them is below 4.5, WCAG's AA. */
const paleTexts = `() => {
  const context = Object.assign(document.createElement("canvas"), { width: 1, height: 1 }).getContext("2d", { willReadFrequently: true });
  const light = (colors) => {
    context.clearRect(0, 0, 1, 1);
    for (const color of colors) { context.fillStyle = color; context.fillRect(0, 0, 1, 1); }
    const [r, g, b] = [...context.getImageData(0, 0, 1, 1).data].map((part) => {
      const share = part / 255;
      return share <= 0.04045 ? share / 12.92 : ((share + 0.055) / 1.055) ** 2.4;
    });
    return 0.2126 * r + 0.7152 * g + 0.0722 * b;
  };
  const pale = new Set();
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const element = texts.currentNode.parentElement;
    if (!element.checkVisibility() || element.closest(".unseen, script")) continue;
    const behind = [];
    for (let at = element; at; at = at.parentElement) behind.unshift(getComputedStyle(at).backgroundColor);
    const [one, other] = [light(behind), light([...behind, getComputedStyle(element).color])].sort((a, b) => b - a);
    const contrast = (one + 0.05) / (other + 0.05);
    if (contrast < 4.5) pale.add(element.className + " " + texts.currentNode.nodeValue + " " + contrast.toFixed(1));
  }
  return [...pale];
}`;

/** What can be operated and has no name for a screen reader. */
async function namelessIn({ send }: Browser): Promise<string[]> {
  interface Node {
    readonly ignored: boolean;
    readonly role?: { readonly value: string };
    readonly name?: { readonly value: string };
  }

  const { nodes } = await send<{ nodes: readonly Node[] }>("Accessibility.getFullAXTree");
  const roles = ["button", "link", "textbox", "searchbox", "combobox", "dialog", "navigation"];
  return nodes.flatMap(({ ignored, role, name }) =>
    !ignored && roles.includes(role?.value ?? "") && !name?.value ? [role?.value ?? ""] : [],
  );
}

test.run();
