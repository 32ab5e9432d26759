import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { missing, skipFileIf } from "../../needs.ts";
import { openBrowser } from "../../page/browser.ts";
import { setLeading } from "../../tools/rig/cluster.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { clickOn, startUi, untilShown } from "../fixtures/page.ts";
import { openScene } from "../fixtures/scene.ts";

// The ways to the web UI other than a direct `flotillactl ui`: a member's own page, and SSH.

skipFileIf(rigAvailable() ?? missing("chromium"));
const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 30000\n");
const { rig, expect } = scene;
const [m1, m2, m3] = rig.machines as unknown as [Machine, Machine, Machine];

const program = "test ! -e /run/broken || { echo no licence here; exit 4; }; exec sleep 1d";
await expect("start", scene.write("api.service", "[Service]", `ExecStart=/bin/sh -c '${program}'`));
await setLeading(scene, m3, true);

const browser = await openBrowser([m2.address]);
const clients: ChildProcess[] = [];

test.after(async () => {
  for (const client of clients) client.kill();
  await browser.close();
});

const shows = (pattern: RegExp, selector?: string) => untilShown(browser, pattern, selector);

async function act(button: string): Promise<void> {
  await browser.run(`location.hash = "#/unit/api.service"`);
  await clickOn(browser, ".actions button", button);
  await clickOn(browser, "dialog button", button);
}

async function openThrough(via: Machine, ...endpoints: readonly string[]): Promise<ChildProcess> {
  const keys = `${rig.directory}/operator/rig.flotilla`;
  const { client, address } = await startUi([
    ...["--role=operate", `--tunnel=root@${via.address}`, `--endpoint=${endpoints.join(",")}`],
    ...[`--ssh-identity-file=${rig.keyFile}`, `--known-hosts-file=${rig.knownHostsFile}`],
    ...[`--ca-file=${keys}/ca.crt`, `--cert-file=${keys}/operator.crt`, `--key-file=${keys}/operator.key`],
  ]);

  clients.push(client);
  await browser.open(address);
  await shows(/live$/, "header");
  return client;
}

test("a follower's own page takes a token, reports a failed move, and ends with the token", async () => {
  const secret = (await expect("token", "create", "colleague", "--role=operate")).trim();

  // The browser does not know the CA of this rig.
  await browser.send("Security.setIgnoreCertificateErrors", { ignore: true });
  await browser.open(`https://${m2.address}:7401/`);
  await shows(/token create/, "form");
  await browser.run(`document.querySelector("input").value = "${secret}"`);
  await clickOn(browser, "form button", "Sign in");
  await shows(/live$/, "header");

  const home = await scene.home("api.service");
  for (const machine of rig.machines) if (machine !== home) await machine.exec("touch", "/run/broken");
  await act("Move");
  await shows(/failed to start on m\d.*no licence here/s, "dialog .problem");
  await clickOn(browser, "dialog button", "Close");
  assert.equal(await scene.whereActive("api.service"), [home.name]);
  await scene.onAll("rm -f /run/broken");

  await expect("token", "revoke", "colleague");
  await shows(/no such token/, "form");
});

test("through SSH, the page changes to another member, or waits for the only one", async () => {
  await openThrough(m3, ...[m1, m2].map(({ address }) => `https://${address}:7401`));
  await m1.vanish();
  await shows(/m1 is (lost|unreachable)|m1 became unreachable/);
  await shows(/live$/, "header");
  await m1.boot();
  await scene.untilWhole();

  await openThrough(m1, "unix:///run/flotillad/api.sock");
  await m1.vanish();
  await shows(/^No answer from the cluster/, "h1");
  await m1.boot();
  await shows(/live$/, "header");

  await act("Stop");
  await shows(/api.service loaded on/, ".done");
  assert.equal(await scene.whereActive("api.service"), []);
});

test("a revocation ends ui through SSH, and signs its page out", async () => {
  const before = await expect("token", "list");
  const exit = once(await openThrough(m2, "unix:///run/flotillad/api.sock"), "exit");
  const name = (await expect("token", "list")).match(/^ui-\w+/gm)?.find((one) => !before.includes(one));

  await expect("token", "revoke", name ?? "");
  await shows(/has been revoked/);
  assert.equal(await exit, [1, null]);
});

test.run();
