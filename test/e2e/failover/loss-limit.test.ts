// What happens when a machine dies, if the user has chosen nothing, and how `init` asks for that choice.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openReader } from "../../tools/docs/reader.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { poolPackages } from "../fixtures/pool.ts";

const rig = await openTestRig(import.meta.url, { machines: 3, packages: poolPackages });
const reader = await openReader(rig);
const run = (text: string, more = {}) => reader.run({ at: "loss-limit", text, ...more });
const init = "flotillactl init 192.0.2.11 192.0.2.12 192.0.2.13";

test("in a terminal, init asks, and writes the answer", async () => {
  for (const [answer, limit] of [
    [1, "5min"],
    [2, "0"],
  ]) {
    await run(
      `mkdir -p .ssh asked; trap 'rm -r ~/.ssh ~/asked' EXIT; cd asked; cp ${rig.knownHostsFile} ~/.ssh/known_hosts
      script -qec '${init} --storage snapshots' /dev/null <<<${answer}; cat cluster.toml`,
      { expect: `when its machine dies[^]*^max_data_loss = "${limit}"` },
    );
  }
});

test("with --yes alone, a service waits for its machine until the loss is accepted", async () => {
  await run(`${init} --max-data-loss soon --yes`, { status: "2", expect: "Expected a time" });
  await run(`${init} --yes`, { expect: "To fail over automatically, set max_data_loss" });
  await run(`sed -i -E 's/size = "[0-9]+G"/size = "1G"/' cluster.toml; flotillactl bootstrap cluster.toml`);
  await run("flotillactl apply app", { expect: "the service waits for it.*max_data_loss" });
  await run("flotillactl exec store redis-cli set greeting ahoy", { until: "^OK" });
  await run("flotillactl backup run store && echo saved", { until: "^saved" });
  await run("flotillactl ready", { status: "1", until: "neither MaxDataLoss= nor max_data_loss" });

  await reader.follow([{ at: "the power cut", action: "power-off", text: "store.service" }]);
  const why = await run("flotillactl why store || true", { until: "data accept-loss store.service" });
  assert.match(why, /would lose .*\d s/);

  await run("flotillactl data accept-loss store.service --yes");
  await run("flotillactl exec store redis-cli get greeting", { until: "^ahoy" });
});

test.run();
