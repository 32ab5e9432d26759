import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import { skipFileIf } from "../../needs.ts";
import { openReader, stepsOfPage } from "../../tools/docs/reader.ts";
import { openRig, rigAvailable } from "../../tools/rig/rig.ts";

skipFileIf(rigAvailable());

const rig = await openRig({
  ...{ name: "test-sync-guide", machines: 3, diskGb: 8 },
  ...{ kernels: ["own", "own", "own"], hasNode: true },
  packages: ["drbd-utils", "xfsprogs", "wireguard-tools"],
});

test.after(() => rig.down());

test("the guide to synchronous volumes works as written, from init to a failover", async () => {
  const reader = await openReader(rig);
  const [init, ...rest] = stepsOfPage("guides/sync-volumes.md");
  await reader.follow([init]);

  // These kernels have no WireGuard, and are too slow for the default lease and timeout.
  const file = `${reader.home}/cluster.toml`;
  const settings = readFileSync(file, "utf8").replace(/ttl_ms = \d+/, "ttl_ms = 15000");
  writeFileSync(file, `private_network = true\n${settings}`);

  const patience = "export FLOTILLACTL_REQUEST_TIMEOUT=120\n";
  await reader.follow(
    rest.map((step) => (step.action === "run" ? { ...step, text: patience + step.text } : step)),
  );
});

test.run();
