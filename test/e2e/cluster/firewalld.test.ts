import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { flotillactl } from "../../tools/rig/cluster.ts";
import { start } from "../../tools/rig/run-client.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

const rig = await openTestRig(import.meta.url, { machines: 2, packages: ["firewalld"] });
const file = `${rig.directory}/operator/cluster.toml`;
mkdirSync(`${rig.directory}/operator`, { recursive: true });

const machines = rig.machines.map(
  ({ name, address }) => `[[machine]]\nname = "${name}"\naddress = "${address}"\nmember = true\n`,
);

writeFileSync(file, `name = "rig"\n[dns]\n[ssh]\nidentity = "${rig.keyFile}"\n${machines.join("")}`);

const dryRun = async () =>
  JSON.parse((await start(flotillactl, ["bootstrap", file, "--json", "--dry-run"])).stdout);

test("the printed rules open the zone of the machine's interface", async () => {
  const script = `systemctl start firewalld
interface=$(ip -o route get ${rig.hostAddress} | sed 's/.* dev \\([^ ]*\\).*/\\1/')
firewall-cmd --permanent --zone=work --change-interface="$interface"; firewall-cmd --reload`;
  await Promise.all(rig.machines.map((machine) => machine.exec("sh", "-ec", script)));

  const { failures } = await dryRun();
  assert.equal(
    failures.map(({ about }) => about),
    ["m1", "m2", "cluster"],
  );

  for (const [index, machine] of rig.machines.entries()) {
    assert.match(failures[index].commands[0], "firewall-cmd --zone=work");
    await machine.exec("sh", "-ec", failures[index].commands.join("\n"));
  }

  const second = await dryRun();
  assert.equal(second.failures, []);
  assert.not.match(JSON.stringify(second.warnings), "cannot connect");
});

test.run();
