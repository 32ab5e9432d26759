import { readFileSync, rmSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene } from "../fixtures/scene.ts";

// Orderly shutdowns on Debian 12 and 13, with a service whose stop outlasts logind's default delay and the lease.

const releases = ["bookworm", "trixie", "bookworm"];
const scene = await openScene(import.meta.url, "", [], { releases });
const { rig, expect, write } = scene;
const unit = "slow.service";
const LIMIT_MS = 90_000;
const saved = `${rig.storage.directory}/saved`;

test("a service that takes 12 s to stop", async () => {
  await expect("lease", "--ttl=4000");
  const stop = "ExecStop=/bin/sh -c 'sleep 12; echo %H $(systemctl is-system-running) >/srv/nas/saved'";
  await expect(
    "start",
    write(unit, "[Service]", "ExecStart=/bin/sleep infinity", stop, "[X-Flotilla]", "Exclusive=yes"),
  );
});

for (const [how, isLeader, shutDown] of [
  ["systemctl reboot", false, (home) => home.exec("systemctl", "--no-block", "reboot")],
  [
    "a reboot that bypasses logind",
    true,
    (home) =>
      home.exec("systemctl", "--no-block", "--job-mode=replace-irreversibly", "start", "reboot.target"),
  ],
]) {
  test(`${how} lets the stop finish, and the machine is up only in its next boot`, async () => {
    const home = await scene.home(unit);
    const other = rig.machines.find((machine) => machine !== home);
    await expect("member", "transfer", (isLeader ? home : other).name);

    await scene.untilWhole();
    const history = async () => (await scene.client(other).call("GET /v1/events")).events;
    const [boot, known] = [home.bootId(), (await history()).length];
    rmSync(saved, { force: true });
    await shutDown(home);

    await waitUntil(LIMIT_MS, "it boots again", () => ![boot, undefined].includes(home.bootId())).catch(
      async (error) => {
        throw new Error(
          `${error.message}\n${await home.exec("sh", "-c", "systemctl list-jobs; journalctl -n 80")}`,
        );
      },
    );

    // logind waits for the stop, so that a final backup can still start after it.
    const systemState = how === "systemctl reboot" ? "(running|degraded)" : "stopping";
    assert.match(readFileSync(saved, "utf8"), new RegExp(`^${home.name} ${systemState}`));

    await home.waitUp();
    await scene.untilWhole();
    await waitUntil(LIMIT_MS, "it runs again", async () => (await scene.whereActive(unit)).length === 1);

    const events = (await history()).slice(known).filter(({ machine }) => machine === home.machineId);
    const story = events.map(({ message }) => message).join("\n");
    assert.match(story, "is shutting down");
    assert.not.match(story, /is up$/m);
  });
}

test.run();
