// Adds, replaces and removes machines as the guide does, and reads the data back. shrinking.test.ts runs the rest of the guide.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { openReader, stepsOfPage } from "../../tools/docs/reader.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { poolPackages } from "../fixtures/pool.ts";

const rig = await openTestRig(import.meta.url, { machines: 6, packages: poolPackages });
const reader = await openReader(rig);
const run = (text: string, more = {}) => reader.run({ at: "machines", text, ...more });

test("the commands of guides/machines.md work as written, and the service keeps its data", async () => {
  await run("flotillactl init 192.0.2.11 192.0.2.12 192.0.2.13 --max-data-loss 5min --yes");
  await run(`sed -i -E 's/size = "[0-9]+G"/size = "1G"/' cluster.toml`);
  await run("flotillactl bootstrap cluster.toml");

  // The service begins on the first machine that is replaced.
  await run(`for m in m1 m2; do flotillactl machine drain $m; done
    flotillactl apply app
    for m in m1 m2; do flotillactl machine undrain $m; done`);
  await run("flotillactl exec store redis-cli set greeting ahoy", { until: "^OK" });

  const steps = stepsOfPage("guides/machines.md");
  const afterDeath = steps.findIndex(({ text }) => text.includes('name = "m2"'));
  await reader.follow(steps.slice(0, afterDeath));

  await run("flotillactl backup run store", { until: "backed up" });
  await rig.machines[1].vanish();
  await run("flotillactl list-machines --fields name,state", { until: "^m2\\s+lost" });
  await reader.follow(steps.slice(afterDeath));

  const names = await run("flotillactl list-machines --no-legend --fields name");
  assert.equal(names.trim().split("\n").sort(), ["m1", "m5", "m6"]);
  await run("flotillactl cluster status", { until: "members +3 of 3" });
  await run("flotillactl exec store redis-cli get greeting", { until: "^ahoy" });
});

test.run();
