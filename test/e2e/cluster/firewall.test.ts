import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { flotillactl } from "../../tools/rig/cluster.ts";
import { start } from "../../tools/rig/run-client.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

// m1 and m3 have ufw with a limit on SSH, and fail2ban. m2 has nftables, which rejects as if nothing listened.

const rig = await openTestRig(import.meta.url, { machines: 3, profile: ["firewall", "fail2ban"] });
const [m1, m2, m3] = rig.machines;

await m2.exec(
  "sh",
  "-ec",
  `systemctl stop fail2ban; ufw disable
nft 'add table inet own; add chain inet own incoming { type filter hook input priority 0; }'
for rule in 'iif lo accept' 'ct state established,related accept' 'ip saddr ${rig.hostAddress} tcp dport 22 accept' reject; do nft "add rule inet own incoming $rule"; done`,
);

await m1.exec("sh", "-c", "until fail2ban-client status sshd; do sleep 0.5; done 2>&1");

// The test runs bootstrap more often than the limit allows.
for (const machine of [m1, m3]) {
  await machine.exec("ufw", "prepend", "allow", "proto", "tcp", "from", rig.hostAddress);
}

const file = `${rig.directory}/operator/cluster.toml`;
mkdirSync(`${rig.directory}/operator`, { recursive: true });

async function bootstrap(args: string[], edit = (text: string) => text) {
  const machines = rig.machines.map(
    ({ name, address, hostKey }) =>
      `[[machine]]\nname = "${name}"\naddress = "${address}"\nmember = ${name !== "m3"}\nhost_key = "${hostKey}"\n`,
  );
  writeFileSync(file, edit(`name = "rig"\n[dns]\n[ssh]\nidentity = "${rig.keyFile}"\n${machines.join("")}`));

  const { exitCode, stdout, stderr } = await start(flotillactl, ["bootstrap", file, "--json", ...args]);
  assert.ok(stdout, stderr);
  return { exitCode, ...JSON.parse(stdout) };
}

const about = (complaints, name) =>
  complaints
    .filter((one) => one.about === name)
    .map(({ message }) => message)
    .join("\n");

test("a member's address that is on no interface is refused with the lines to write", async () => {
  const moved = (text) =>
    text.replace(
      `address = "${m1.address}"`,
      `address = "${rig.vacantAddress}"\npublic_address = "${m1.address}"`,
    );

  assert.match(
    about((await bootstrap(["--dry-run"], moved)).failures, "m1"),
    "none of its interfaces has that address",
  );
});

test("MaxSessions counts as sshd applies it to a member's login", async () => {
  const setting = "/etc/ssh/sshd_config.d/zz-test.conf";
  await m3.exec(
    "sh",
    "-c",
    `printf 'Match User root Address ${m1.address}\\n  MaxSessions 2\\n' >${setting}`,
  );

  const { failures } = await bootstrap(["--dry-run"]);
  await m3.exec("rm", setting);

  const { message, hint } = failures.find(({ about }) => about === "m3");
  assert.match(message, "sshd has MaxSessions 2 for user root");
  assert.match(hint, `${setting}:2`);
});

test("bootstrap changes nothing until the rules that it prints are added, and bans nobody", async () => {
  const { exitCode, changes, failures, warnings } = await bootstrap([]);
  assert.equal([exitCode, changes], [1, []]);
  assert.not.match(await m1.exec("ls", "/opt"), "flotilla");
  assert.match(about(failures, "m1"), /7400 \(Raft\) from m2: timed out.*UDP port 53 \(DNS\) from m2, m3/);
  assert.match(
    about(failures, "m2"),
    /22 \(SSH\) from m1: connection refused.*7401 \(API\) from m1, the operator/,
  );
  assert.match(about(failures, "m2"), /UDP port 53 \(DNS\) from (m1, )?m3/);
  assert.match(about(warnings, "m3"), "ufw limits the rate of SSH connections from m1, m2");
  assert.match(about(warnings, "m1"), "fail2ban can ban SSH connections");
  assert.match(await m1.exec("fail2ban-client", "status", "sshd"), /Total failed:\s+0/);

  for (const { about, commands } of [...failures, ...warnings]) {
    if (commands) {
      await rig.machines.find(({ name }) => name === about).exec("sh", "-ec", commands.join("\n"));
    }
  }

  const second = await bootstrap([]);
  assert.equal([second.exitCode, second.failures], [0, []]);
  assert.not.match(JSON.stringify(second.warnings), /ufw limits|cannot connect/);
});

test("in a running cluster, a rule that goes missing is a warning", async () => {
  await m2.exec("nft", `insert rule inet own incoming ip saddr ${m3.address} udp dport 53 drop`);
  const { exitCode, warnings } = await bootstrap(["--dry-run"]);
  assert.is(exitCode, 0);
  assert.is(about(warnings, "m2"), "cannot connect to UDP port 53 (DNS) from m3: timed out");
  assert.not.match(about(warnings, "m1"), "cannot connect");
});

test.run();
