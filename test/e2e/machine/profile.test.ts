// A trait that has no effect would let every scenario pass on a clean machine.
import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { tryCommand } from "../../tools/rig/command.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { hardened } from "../../tools/rig/profile.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

const rig = await openTestRig(import.meta.url, { machines: 2, profile: hardened });
const [m1, m2] = rig.machines as [Machine, Machine];
const sh = (machine: Machine, script: string) => machine.exec("sh", "-c", `exec 2>&1; ${script}; true`);

writeFileSync(
  `${rig.directory}/ssh_config`,
  `User ops\nPort 2222\nBatchMode yes\nIdentityFile ${rig.keyFile}\nUserKnownHostsFile ${rig.knownHostsFile}\n`,
);

function fromWorkstation(...args: string[]) {
  const [program = "", ...words] = [...rig.workstation, "ssh", "-F", `${rig.directory}/ssh_config`, ...args];
  const { stdout, stderr } = tryCommand(program, words);
  return stdout + stderr;
}

test("the machines boot without a failed unit, and run the profile's daemons", async () => {
  assert.is(await sh(m1, "systemctl is-system-running --wait; systemctl --failed --no-legend"), "running\n");
  const units = "dbus-broker chrony NetworkManager ufw fail2ban systemd-networkd systemd-timesyncd";
  assert.is(await sh(m1, `systemctl is-active ${units}`), `${"active\n".repeat(5)}inactive\ninactive\n`);
  assert.match(
    await sh(m1, "nmcli -t -f device,state device"),
    /^(?=.*host0:connected)(?=.*public0:connected)/s,
  );
  assert.match(await sh(m1, "readlink -f /usr/bin/date"), "/usr/bin/coreutils");
});

test("chrony lacks the capability to set the host's clock", async () => {
  const mask = await sh(m1, "grep CapBnd /proc/$(pgrep -o chronyd)/status | cut -f2");
  const CAP_SYS_TIME = 1n << 25n;
  assert.is(BigInt(`0x${mask}`) & CAP_SYS_TIME, 0n);
});

test("nothing can be executed in /tmp", async () => {
  assert.match(await sh(m1, "cp /usr/bin/bash /tmp/ && /tmp/bash --version"), "Permission denied");
});

test("a round trip between machines takes at least 30 ms", async () => {
  const fastest = /= ([\d.]+)\//.exec(await m1.exec("ping", "-c3", "-i0.2", m2.address))?.[1];
  assert.ok(Number(fastest) >= 30, fastest);
});

test("the operator reaches machines only through the jump host, and gets a noisy zsh or fish", () => {
  assert.match(fromWorkstation(`${rig.networks.publicPrefix}11`, "true"), "Network is unreachable");
  const through = (host: string) => fromWorkstation("-J", "jump.example.test", host, "sudo -n echo $SHELL");
  assert.match(through("m1.example.test"), /^Welcome.*\n\/usr\/bin\/zsh\n/);
  assert.match(through("m2.example.test"), /^Welcome.*\n\/usr\/bin\/fish\n/);
});

test("sshd refuses root, forwarding and a third session", async () => {
  const settings = await sh(m1, "sshd -T");
  for (const line of ["permitrootlogin no", "allowtcpforwarding no", "maxsessions 2"]) {
    assert.match(settings, line);
  }
});

test("the firewall drops other ports and limits SSH", async () => {
  assert.match(await sh(m1, `nc -vz -w1 ${m2.address} 7400`), "timed out");
  const scan = await sh(m1, `for _ in 1 2 3 4 5 6; do nc -vz -w3 ${m2.address} 2222; done`);
  assert.match(scan, /^(.*succeeded.*\n){5}.*refused\n$/);
});

test("fail2ban bans failed logins", async () => {
  await m1.exec("fail2ban-client", "set", "sshd", "maxretry", "1");
  await sh(m2, `ssh -o BatchMode=yes -o StrictHostKeyChecking=no -p 2222 guest@${m1.address} true`);

  const isBanned = async () => (await sh(m1, "nft list ruleset")).includes(m2.address);
  await waitUntil(30_000, "m2 is banned", isBanned);
});

test.run();
