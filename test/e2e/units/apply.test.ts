import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene, startOf, stateOf } from "../fixtures/scene.ts";

// A directory becomes what real machines run, also out of git, and what somebody changed on them is found.

const scene = await openScene(import.meta.url, "", ["git"]);
const { rig, ctl, expect } = scene;
const WAIT_MS = 60_000;

const put = (directory: string, texts: Readonly<Record<string, string>>) => {
  for (const [file, text] of Object.entries(texts)) {
    mkdirSync(dirname(join(directory, file)), { recursive: true });
    writeFileSync(join(directory, file), text);
  }
};

const sleeps = (seconds: number | string, more = "") => `[Service]\nExecStart=/bin/sleep ${seconds}\n${more}`;
const directory = `${rig.directory}/apply`;

test("units run as the directory says, and nothing is left to do", async () => {
  put(directory, {
    "web/web.service": sleeps(1201, "Environment=A=b\n[X-Flotilla]\nFile=web.conf\n"),
    "web/web.conf": "colour=red\n",
    "app@.service": sleeps("120%i"),
    "job/clean.service": "[Service]\nType=oneshot\nExecStart=/bin/touch /srv/nas/clean\n",
    "job/clean.timer": "[Timer]\nOnActiveSec=1h\n",
    "flotilla.toml": 'start = ["app@{1..2}"]\nowns = ["web", "app@*", "clean.*"]\n',
  });

  const { code, stdout } = await ctl(["apply", directory, "--dry-run"]);
  assert.is(code, 7, stdout);
  await expect("apply", directory);

  for (const unit of ["web.service", "app@1.service", "app@2.service", "clean.timer"]) {
    assert.is(await stateOf(await scene.home(unit), unit), "active", unit);
  }

  assert.is(await stateOf(await scene.home("clean.service"), "clean.service"), "inactive");
  assert.is(await expect("apply", directory, "--dry-run"), "6 unchanged\n");
  assert.is(await expect("diff", directory), "6 unchanged\n");
});

test("contents that do not start are taken back, and the other instances keep running", async () => {
  const home = await scene.home("app@2.service");
  const before = await startOf(home, "app@2.service");
  put(directory, { "app@.service": "[Service]\nExecStart=/bin/false\n" });

  const { code, stderr } = await ctl(["apply", directory]);
  assert.is(code, 1);
  assert.match(stderr, "rolled back app@1.service to the previous revision");
  assert.match(stderr, /Not changed: .*app@2.service/);
  assert.is(await startOf(home, "app@2.service"), before);
  assert.match(
    (await ctl(["apply", directory, "--no-retry"])).stderr,
    "app@1.service stays at its previous revision",
  );

  put(directory, { "app@.service": sleeps("120%i") });
  assert.match(await expect("apply", directory), "6 unchanged", "the template was rolled back too");
  assert.is(await startOf(home, "app@2.service"), before);
});

test("what was changed by hand on a machine is found", async () => {
  const home = await scene.home("web.service");
  const shell = (script: string) => home.exec("sh", "-ec", script);
  const drift = async () => (await ctl(["diff", directory])).stdout;
  await shell("echo Environment=C=d >>/run/systemd/system/web.service");

  assert.match(
    await drift(),
    /drift {4}web\.service on .*: \/run\/systemd\/system\/web\.service: the file was modified/,
  );

  await shell("sed -i '$ d' /run/systemd/system/web.service; systemctl daemon-reload");
  assert.is(await drift(), "6 unchanged\n");

  await shell("echo colour=blue >/run/flotilla-files/web.service/web.conf");
  assert.match(await drift(), /-colour=red\n +\+colour=blue/);

  await shell("echo colour=red >/run/flotilla-files/web.service/web.conf");

  const dropIn = "/etc/systemd/system/web.service.d/mine.conf";
  await shell(
    `mkdir -p ${dirname(dropIn)}; printf '[Service]\\nNice=5\\n' >${dropIn}; systemctl daemon-reload`,
  );

  assert.match(await drift(), `${dropIn}: this drop-in modifies the unit on this machine only`);
  await shell(`rm -r ${dirname(dropIn)}; systemctl daemon-reload`);

  await shell(
    "printf '[Service]\\nExecStart=/bin/true\\n' >/etc/systemd/system/web.service; systemctl daemon-reload",
  );

  assert.match(await drift(), "/etc/systemd/system/web.service: this file overrides the cluster's unit file");
  await shell("ln -sf /dev/null /etc/systemd/system/web.service; systemctl daemon-reload");
  assert.match(await drift(), "the unit is masked and cannot start");

  await shell("rm /etc/systemd/system/web.service; systemctl daemon-reload");

  await shell("systemctl stop web.service");
  assert.match(await drift(), "the unit should be running, but is inactive (dead)");

  await shell(
    "echo Environment=C=d >>/run/systemd/system/web.service; rm /run/flotilla-files/web.service/web.conf",
  );

  await expect("apply", directory, "--repair");
  assert.is(await drift(), "6 unchanged\n");
  assert.is(await stateOf(home, "web.service"), "active");
});

test("a repository is applied by itself, and applies what it says of that, too", async () => {
  const tree = `${rig.storage.directory}/units`;

  const git = (...args: string[]) =>
    execFileSync("git", ["-C", tree, "-c", "user.name=a", "-c", "user.email=a@example.org", ...args]);

  const commit = (message: string) => {
    git("add", "-A");
    git("commit", "-qm", message);
  };

  put(tree, {
    "flotilla.toml": `owns = ["apply.*", "shop*"]
[[render]]
template = "apply.service"
set = { repository = "/srv/nas/units", prune = true }
[[render]]
template = "apply.timer"
set = { every_s = 2 }
`,
    "shop.service": sleeps(1301),
    "shop-old.service": sleeps(1302),
  });

  execFileSync("git", ["init", "-q", tree]);
  commit("begin");
  await expect("apply", tree);
  assert.is(await stateOf(await scene.home("shop.service"), "shop.service"), "active");

  rmSync(`${tree}/shop-old.service`);
  put(tree, { "shop-new.service": sleeps(1303) });
  commit("another one");

  const isThere = async (unit: string) => (await scene.unit(unit))?.current === "launched";
  await waitUntil(WAIT_MS, "the new unit runs", () => isThere("shop-new.service"));

  await waitUntil(
    WAIT_MS,
    "the old one is gone",
    async () => (await scene.unit("shop-old.service")) === undefined,
  );

  await scene.untilLogged("apply.service", "1 new, 1 removed");
});

test.run();
