import { test } from "uvu";
import * as assert from "uvu/assert";
import { bootstrapCluster, type CommandResult } from "../../tools/rig/cluster.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { withoutDownloads } from "../fixtures/empty-registry.ts";

// A machine as it is installed: systemd and sshd, and no Node.

const rig = await openTestRig(import.meta.url, { machines: 1 });
const [machine] = rig.machines as unknown as [Machine];

test("a member needs no Node of its own: bootstrap brings one, for it alone", async () => {
  Object.assign(process.env, await withoutDownloads(rig.directory));
  await machine.exec("sh", "-c", "umount /usr/local/bin/node; rm -f /usr/local/bin/node");

  const said: CommandResult[] = [];
  const cluster = await bootstrapCluster(rig, (_command, result) => said.push(result));
  assert.match(said[0]?.stderr ?? "", `install Node ${process.version}`);
  assert.is((await machine.exec("sh", "-c", "command -v node || echo none")).trim(), "none");
  assert.match(await machine.exec("flotillactl", "list-machines"), machine.address);

  const again = await cluster.ctl(["bootstrap", `${rig.directory}/operator/cluster.toml`]);
  assert.match(again.stderr, "unchanged");
});

test.run();
