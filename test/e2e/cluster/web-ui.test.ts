import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { missing, skipFileIf } from "../../needs.ts";
import { openBrowser } from "../../page/browser.ts";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { clickOn, startUi, untilShown } from "../fixtures/page.ts";

// Five things break in turn, while Chromium shows the web UI. FLOTILLA_PICTURES names a directory for screenshots.

skipFileIf(rigAvailable() ?? missing("chromium"));
const rig = await openPodmanRig({ name: "test-web-ui", machines: 3, packages: ["busybox-static"] });
useOwnPodmanStorage(rig);

const { expect, ctl, home } = await bootstrapCluster(rig, () => {}, {}, "[lease]\nttl_ms = 9000\n\n");
const [m1, m2, m3] = rig.machines;
const shared = rig.storage.directory;

const composeFile = `services:
  db: { build: ., command: sh /bin/serve db, restart: always, stop_grace_period: 1s }
  web:
    build: .
    command: sh /bin/serve web
    restart: always
    stop_grace_period: 1s
    volumes: ["/srv/nas/flags:/flags:ro"]
x-flotilla: { paths: { /srv/nas/flags: shared } }
`;

const program = `echo "$1 is listening"
until [ -e /flags/crash ]; do busybox sleep 1; done
printf '\\033[31mcannot open the catalogue\\033[0m\\n'
exit 3
`;

for (const directory of ["shop/bin", "flags/unused"])
  mkdirSync(`${shared}/${directory}`, { recursive: true });
await m1.exec("sh", "-ec", "cd /srv/nas/shop/bin; cp /usr/bin/busybox .; ln -s busybox sh");
writeFileSync(`${shared}/shop/bin/serve`, program);
writeFileSync(`${shared}/shop/Dockerfile`, "FROM scratch\nCOPY bin /bin\n");
writeFileSync(`${shared}/shop/compose.yaml`, composeFile);
writeFileSync(`${shared}/api.service`, "[Service]\nExecStart=/bin/sleep 1d\n");
await expect("apply", `${shared}/shop`);
await expect("start", `${shared}/api.service`);

const browser = await openBrowser();
await browser.look({ width: 1100, height: 900, isStill: true });

const clients = [];
test.after(async () => {
  for (const client of clients) client.kill("SIGKILL");
  await browser.close();
});

async function openPage(role: string): Promise<void> {
  const { client, address } = await startUi(["--role", role]);
  clients.push(client);
  await browser.open(address);
}

const shows = (pattern: RegExp, selector?: string) => untilShown(browser, pattern, selector);
const click = (selector: string, text: string) => clickOn(browser, selector, text);

async function picture(name: string): Promise<void> {
  const directory = process.env["FLOTILLA_PICTURES"];
  if (directory) await browser.picture(`${directory}/${name}.png`);
}

async function act(button: string, outcome: RegExp): Promise<string[]> {
  await click(".actions button", button);
  await click("dialog button", button);
  await shows(outcome, ".done");

  const names = await (await home("shop.service")).exec("podman", "ps", "--format", "{{.Names}}");
  return names.split("\n").filter(Boolean).sort();
}

test("a project's buttons and log cover its containers", async () => {
  await openPage("operate");
  await click(".project a", "shop");
  assert.equal(await act("Stop", /shop-web.service loaded on/), []);
  assert.equal(await act("Start", /shop-web.service launched on/), ["shop-db", "shop-web"]);

  await shows(/2 running/, ".lead");
  await shows(/shop-db \| db is listening.*shop-db \| db is listening/s, ".log");
  await shows(/shop-web \| web is listening/, ".log");
  await shows(/\d% · \d/, ".units");
  await picture("0-project");
});

test("a crashing container", async () => {
  await click("nav a", "Overview");
  await m1.exec("touch", "/srv/nas/flags/crash");
  await click(".troubles a", "shop-web.service");
  await shows(/exit status 3/, ".why");
  await shows(/\| cannot open the catalogue$/m, ".log");
  await picture("1-crash");
  await m1.exec("rm", "/srv/nas/flags/crash");
});

test("a failed release", async () => {
  await click("nav a", "Overview");
  writeFileSync(
    `${shared}/api.service`,
    "[Service]\nExecStart=/bin/sh -c 'echo no such table; sleep 0.2; exit 4'\n",
  );
  assert.is((await ctl(["start", "--replace", `${shared}/api.service`])).code, 1);

  await click(".troubles a", "api.service");
  await shows(/rolled back/, ".why");
  await shows(/no such table/, ".log");
  await shows(/Revision 2, not kept/);
  await picture("2-release");
});

test("a dead machine", async () => {
  await click("nav a", "Overview");
  await m1.vanish();
  await shows(/m1 is lost/, ".troubles");
  await shows(/db\s+running\s+web\s+running/, ".project");
  assert.match(await (await home("shop.service")).exec("podman", "ps"), "shop-web");
  await picture("3-machine");
});

test("a lost quorum, also on a page that is opened then", async () => {
  await m2.vanish();
  await shows(/^No leader since/, "h1");

  await openPage("read");
  await shows(/^No leader$/, "h1");
  for (const pattern of [/m1 is down/, /m2 is down/, /m3 answers/, /--rescue/]) await shows(pattern);
  await shows(/db\s+unknown/, ".project");
  await picture("4-quorum");
});

test("a dead cluster, and its return through other members", async () => {
  await m3.vanish();
  const cutMs = performance.now();
  await shows(/^No answer from the cluster since/, "h1");
  console.log(`noticed after ${Math.round(performance.now() - cutMs)} ms`);
  assert.match(await browser.run("document.title"), "⚠ No answer");
  await picture("5-cluster");

  await Promise.all([m1.boot(), m2.boot()]);
  await shows(/m3 is lost/, ".troubles");
  await click(".project a", "shop");
  await shows(/flotillactl logs shop.*Placement history/s);
});

test.run();
