import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { flotillactl } from "../../tools/rig/cluster.ts";
import { start } from "../../tools/rig/run-client.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

const rig = await openTestRig(import.meta.url, { machines: 3, packages: ["ufw", "nftables", "firewalld"] });

const firewalls = [
  "ufw allow 22,7401/tcp; ufw --force enable",
  `nft 'add table inet own; add chain inet own incoming { type filter hook input priority 0; }'
  for rule in 'ct state established,related accept' 'tcp dport 22 accept' drop; do nft "add rule inet own incoming $rule"; done`,
  "systemctl start firewalld; firewall-cmd --state",
];

await Promise.all(rig.machines.map((machine, index) => machine.exec("sh", "-ec", firewalls[index]!)));

async function warningsWith(
  settings: string,
): Promise<{ about: string; message: string; commands: string[] }[]> {
  const file = `${rig.directory}/cluster.toml`;
  const machines = rig.machines.map(
    ({ name, address, hostKey }) =>
      `[[machine]]\nname = "${name}"\naddress = "${address}"\nmember = ${name === "m1"}\nhost_key = "${hostKey}"\n`,
  );

  writeFileSync(file, `name = "rig"\n${settings}\n[ssh]\nidentity = "${rig.keyFile}"\n${machines.join("")}`);
  const { exitCode, stdout, stderr } = await start(flotillactl, ["bootstrap", file, "--json", "--dry-run"]);
  assert.is(exitCode, 0, stdout + stderr);
  return JSON.parse(stdout).warnings.filter(({ message }) => /=sync|synchronous/.test(message));
}

test("a cluster without drbd-utils hears nothing of synchronous volumes", async () => {
  assert.equal(await warningsWith(""), []);
});

for (const [isPrivate, expected] of [
  [true, /^cannot connect to TCP port 17800-17999/],
  [false, /no rule for the WireGuard interfaces.*cannot connect to UDP port 17800-17999/],
] as const) {
  test(`the printed rules open each firewall, with private_network = ${isPrivate}`, async () => {
    const settings = `packages = ["drbd-utils"]\nprivate_network = ${isPrivate}`;
    const warnings = await warningsWith(settings);
    for (const machine of rig.machines) {
      const own = warnings.filter(({ about }) => about === machine.name);
      assert.match(own.map(({ message }) => message).join(), expected, JSON.stringify(warnings));
      await machine.exec("sh", "-ec", own.flatMap(({ commands }) => commands).join("\n"));
    }

    assert.equal(await warningsWith(settings), []);
  });
}

test.run();
