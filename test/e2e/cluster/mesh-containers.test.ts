// Bootstrap's test of full-sized packets in a mesh, from machines and from containers.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig } from "../../tools/rig/podman.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";

skipFileIf(rigAvailable());
const rig = await openPodmanRig({ name: "test-mesh-containers", machines: 2, profile: ["mesh"] });
const [m1] = rig.machines;
let firstOutput = "";
const cluster = await bootstrapCluster(rig, (_, { stderr }) => (firstOutput = stderr));

async function bootstrap(...options: string[]): Promise<string> {
  return (await cluster.ctl(["bootstrap", `${rig.directory}/operator/cluster.toml`, ...options])).stderr;
}

test("a working mesh draws no warning, and the test leaves no container", async () => {
  assert.match(firstOutput, "join the mesh");
  assert.not.match(firstOutput, /container|packets|cannot connect/);
  assert.is(
    await m1.exec("sh", "-c", "podman ps -aq; find /run -maxdepth 1 -name 'flotilla-link-test*'"),
    "",
  );
});

test("a firewall that keeps ICMP from the containers is named", async () => {
  const rules = "table ip own { chain out { type filter hook output priority 0; ip protocol icmp drop; }; }";
  await m1.exec("sh", "-c", 'echo "$0" | nft -f -', rules);

  const output = await bootstrap();
  await m1.exec("nft", "delete", "table", "ip", "own");

  assert.match(output, /m1 +Warning: full-sized packets from a container .* to m2 do not arrive/, output);
  assert.not.match(output, /m2 +Warning: .*container/);
});

test("a network that drops the mesh's full-sized packets is named, and a lower MTU below the mesh repairs it", async () => {
  // The operator's own connections use small packets.
  await m1.exec("sh", "-c", `ip route add ${rig.networks.publicPrefix}2 dev host0 mtu 1300 advmss 1260`);
  m1.link.shape({ mtu: 1400 });
  assert.match(await bootstrap("--dry-run"), /packets of 1380 bytes from m1 do not arrive/);

  await Promise.all(rig.machines.map((machine) => machine.exec("ip", "link", "set", "host0", "mtu", "1400")));
  assert.not.match(await bootstrap(), /container|packets|cannot connect/);
});

test.run();
