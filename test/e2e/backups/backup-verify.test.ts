import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { keep, openKeeping } from "../fixtures/keeping.ts";

// BackupVerify=: the latest snapshot is restored and checked by itself, whatever becomes of the leader and the machine.

const scene = await openKeeping(import.meta.url);
const { ctl, expect, leader, m1, rig, untilWhole, useStore } = scene;
const store = "repository=/srv/nas/keep";
const shell = (script: string) => m1.exec("sh", "-ec", script);
const backup = async () => (await scene.unit(keep))?.backup;

/** Scratch copies, wherever systemd keeps the private /var/tmp of a unit. */
const copies = async () => (await shell("find /var/tmp -name verify")).trim();

/** The check notes each time that it runs. */
const check = (more: string) => ["verify_every=8s", `verify=echo x >>/run/checks; ${more}`];

test("a snapshot is verified without being asked for, and nothing stays behind", async () => {
  await useStore([], store, ...check("grep -q 20 f"));
  await expect("backup", "init", keep);
  await expect("backup", "run", keep);

  await waitUntil(60_000, "it is verified", async () => (await backup())?.verifiedAt != null);
  const shown = await expect("list-units", "--fields", "unit,verified", keep);
  assert.match(shown, /keep\.service\t+\d+ s/);
  assert.match((await ctl(["backup", "list", keep])).stderr, /Last verified: \d+ s, snapshot [0-9a-f]{8}/);
  await waitUntil(10_000, "the copy is removed", async () => (await copies()) === "");
});

test("a reload of systemd does not fail a verification", async () => {
  await useStore([], store, "verify_every=", "verify=systemctl daemon-reload");
  await expect("backup", "verify", keep);
});

test("a failed one is an event, and `ready` and `why` name it until it is good again", async () => {
  await useStore([], store, ...check("exit 7"));
  await waitUntil(60_000, "it has failed", async () => (await backup())?.problem != null);

  assert.match(
    await expect("events"),
    /verification of the backup of keep\.service failed: .*the unit's verification check/,
  );
  assert.match((await ctl(["ready"])).stdout, "The backup of keep.service failed its last verification");
  assert.match(await expect("why", keep), /The last verified snapshot is [0-9a-f]{8}\./);

  await useStore([], store, ...check("true"));
  await expect("backup", "verify", keep);
  assert.is((await backup())?.problem, null);
  assert.match(await expect("events"), "verification of the backup of keep.service succeeded again");
});

test("the next leader takes over what the one before had begun", async () => {
  await useStore([], store, ...check("sleep 12"));
  await shell("rm -f /run/checks");

  const before = (await backup())?.verifiedAt;
  await waitUntil(60_000, "the check runs", async () => (await shell("ls /run/checks || true")) !== "");

  const former = await leader();
  const next = rig.machines.find(({ name }) => name !== former.name);
  await expect("member", "transfer", next?.name ?? "");

  // The connection ends with the process.
  await former.exec("systemctl", "restart", "flotillad.service");
  await untilWhole();

  await waitUntil(90_000, "the next leader has it", async () => {
    const now = await backup().catch(() => undefined);
    return now !== undefined && now.verifiedAt !== before;
  });
  assert.is((await shell("cat /run/checks")).trim(), "x", "it was done once");
});

test("who unmounts the repository need not wait, and that is no failure", async () => {
  await shell("mkdir -p /mnt/store; mount -t tmpfs tmpfs /mnt/store; cp -a /srv/nas/keep /mnt/store");
  const holding = check("exec 7</mnt/store/keep/config; touch /run/holding; sleep 300");
  await useStore([], "repository=/mnt/store/keep", ...holding);
  await waitUntil(90_000, "the check runs", async () => (await shell("ls /run/holding || true")) !== "");
  assert.is.not(await copies(), "");

  await shell("timeout 20 systemctl stop mnt-store.mount; ! mountpoint -q /mnt/store");
  await waitUntil(10_000, "the copy is removed", async () => (await copies()) === "");
  assert.is((await backup())?.problem, null);
});

test("after a power cut the copy is gone", async () => {
  await useStore([], store, ...check("sleep 300"));

  // The cluster's own would begin only a minute after the interrupted one.
  const asked = ctl(["backup", "verify", keep]);
  await waitUntil(30_000, "there is a copy", async () => (await copies()) !== "");
  await m1.kill();
  assert.is.not((await asked).code, 0);

  await m1.boot();
  await untilWhole();
  assert.is(await copies(), "");
});

test("an operation that systemd stops is interrupted, and neither succeeds nor finds a fault", async () => {
  const stop = async (verb: string) => {
    let hasEnded = false;
    const asked = ctl(["backup", verb, keep]).finally(() => {
      hasEnded = true;
    });

    // The cluster's own verification may block as well, so every unit that blocks is stopped.
    await waitUntil(60_000, "the command ends", async () => {
      await shell("cd /run/blocked; for unit in $(ls); do systemctl stop $unit; rm $unit; done");
      return hasEnded;
    });

    const { code, stderr } = await asked;
    return `${verb}: ${code} ${/was interrupted/.test(stderr)}`;
  };

  await shell("mkdir /run/blocked");
  await shell("echo 'touch /run/blocked/$(ps -o unit:99= -p $$); sleep 300' >/run/block");
  await useStore([], store, "verify_every=", "verify=trap '' TERM; sh /run/block");

  // The cluster may have repeated the long verification of the previous test.
  await shell("systemctl stop 'run-*.service'");
  const verified = await stop("verify");
  await useStore(["RESTIC_PASSWORD_COMMAND=sh /run/block"], "repository=/srv/nas/new", "verify_every=");
  assert.equal([verified, await stop("init")], ["verify: 1 true", "init: 1 true"]);
});

test.run();
