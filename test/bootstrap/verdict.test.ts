import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ListedMachine } from "../../src/bootstrap/cluster-file.ts";
import {
  clockPpmOf,
  isNodeEnough,
  judgeClocks,
  judgeCount,
  judgeMachine,
  judgeNames,
  judgeTwins,
} from "../../src/bootstrap/verdict.ts";
import { type MachineFacts, parseFacts } from "../../src/core/machine/probes/check.ts";

const machine: ListedMachine = {
  ...{ name: "m1", address: "192.0.2.1", port: 22, user: "ops", isMember: true, metadata: {} },
  ...{ hostKey: undefined, clockPpm: undefined, fence: undefined },
};

const good: MachineFacts = {
  ...{ machineId: "0".repeat(32), bootId: "b", init: "systemd", kernel: "6.1", systemdVersion: 252 },
  ...{
    bash: "/bin/bash",
    flock: "/bin/flock",
    bridge: "/bin/b",
    node: "26.0.0",
    cgroupKill: "/sys/fs/cgroup",
  },
  ...{ isRoot: true, sshd: {}, time: { name: "timesyncd", slewPpmMax: 50_000 }, freeKib: {} },
};

const judge = (more: Partial<MachineFacts>, of: Partial<ListedMachine> = {}) => {
  const { faults, warnings } = judgeMachine({ ...machine, ...of }, { ...good, ...more });
  return [...faults.map(({ message }) => message), ...warnings.map(({ message }) => `warning: ${message}`)];
};

test("a good machine", () => assert.equal(judge({}), []));

test("an early release of uutils draws a warning", () => {
  assert.match(judge({ selinuxEnforce: "1" }).join(), /^warning: SELinux is enforcing/);
  assert.match(judge({ cgroupControllers: "cpu pids" }).join(), /^warning: .* no memory controller/);
  assert.equal(judge({ selinuxEnforce: "0", cgroupControllers: "cpu memory pids" }), []);
  assert.match(judge({ earlyUutils: "0.0.30" }).join(), /^warning: .* uutils 0\.0\.30 break upgrades/);
});

test("Node 26 will do, and newer ones; where there is none, bootstrap brings one", () => {
  const versions = [undefined, "18.19.1", "24.24.0", "26.0.0", "27.1.0"];
  assert.equal(versions.map(isNodeEnough), [false, false, false, true, true]);
  assert.equal(judge({ node: undefined }), []);
});

test("an even number of members is worth a word", () => {
  assert.equal([1, 3, 5].map(judgeCount), [undefined, undefined, undefined]);
  assert.match(judgeCount(2)?.message ?? "", "two members cannot fail over automatically");
  assert.match(judgeCount(4)?.message ?? "", "has a quorum of 3 and tolerates only 1 failure");
});

test("a name that is another machine's address is worth a word", () => {
  const other = { ...machine, name: "m2", address: "192.0.2.2" };
  assert.is(judgeNames([machine, other]), undefined);
  assert.is(judgeNames([{ ...machine, name: "192.0.2.1" }, other]), undefined);
  assert.match(
    judgeNames([{ ...machine, name: "192.0.2.2" }, other])?.message ?? "",
    "192.0.2.2: this machine name is also",
  );
});

test("what keeps a machine out", () => {
  assert.equal(judge({ init: "init", systemdVersion: undefined }), [
    "systemd is required, but PID 1 is init",
  ]);
  assert.equal(judge({ systemdVersion: 239 }), ["systemd 239 is too old: version 249 or later is required"]);
  assert.equal(judge({ isRoot: false }), ["user ops cannot become root with sudo -n"]);
  assert.equal(judge({ sshd: { allowStreamLocalForwarding: "no" } }), []);

  const noBridge = ["cannot connect to systemd: systemd-stdio-bridge is not installed"];
  assert.equal(judge({ bridge: undefined }), noBridge);
  assert.equal(judge({ bridge: undefined }, { user: "root" }), []);

  for (const sshd of [
    { allowStreamLocalForwarding: "no" },
    { allowTcpForwarding: "no" },
    { disableForwarding: "yes" },
  ]) {
    assert.equal(judge({ sshd, bridge: undefined }, { user: "root" }), noBridge);
  }
});

test("what is only said", () => {
  assert.equal(judge({ flock: undefined, cgroupKill: undefined }), [
    "warning: the machine cannot run exclusive units: missing flock, cgroup.kill (cgroup v2, Linux 5.14)",
  ]);
  assert.equal(judge({ freeKib: { "/run": 1024, "/var/lib": 1024 } }), [
    "warning: only 1 MiB of free space in /run",
    "warning: only 1 MiB of free space in /var/lib",
  ]);

  const chrony = { time: { name: "chrony", slewPpmMax: 83_333 } };
  assert.equal(judge(chrony), [
    "warning: the clock may drift by up to 8%, so failover from this machine takes longer",
  ]);
  assert.equal(judge(chrony, { clockPpm: 500 }), []);
});

test("an operator's word on a clock counts more than who corrects it", () => {
  assert.is(clockPpmOf(machine, good), 51_000);
  assert.is(clockPpmOf({ ...machine, clockPpm: 500 }, good), 1_500);
});

test("clones of one disk", () => {
  const twins = judgeTwins([
    { name: "m1", machineId: "a" },
    { name: "m2", machineId: "b" },
    { name: "m3", machineId: "a" },
  ]);
  assert.equal(
    [...twins].map(([name, { message }]) => `${name}: ${message}`),
    ["m1: the machine has the same machine ID as m3: a", "m3: the machine has the same machine ID as m1: a"],
  );
});

test("clocks that disagree", () => {
  const at = (name: string, clockOffsetS: number, clockMarginS = 0) => ({
    name,
    survey: { clockOffsetS, clockMarginS },
  });

  assert.is(judgeClocks([at("m1", 0), at("slow", -13, 14)]), undefined);
  assert.match(judgeClocks([at("m1", 0), at("m2", 9), at("slow", -13, 14)]).message, /m2 is 9 s .* m1/);
  assert.is(judgeClocks([at("m1", 0.4), at("m2", -1)]), undefined);
  assert.is(
    judgeClocks([at("m1", 0), at("m2", 90), at("m3", 1)])?.message,
    "the clock of m2 is 90 s ahead of the clock of m1",
  );
});

test("too few sessions are refused with the line to change, and forwarding is not needed", () => {
  const verdict = (lines) => {
    const { sshd } = parseFacts(
      `machine-id ${good.machineId}\nboot-id b\ninit systemd\nkernel 6\n${lines}`,
      "",
      "m1",
    );

    return judgeMachine(machine, { ...good, sshd });
  };

  assert.equal(verdict("sshd-maxsessions 2\nsshd-maxsessions-at /etc/ssh/sshd_config:7").faults, [
    {
      message: "sshd has MaxSessions 2 for user ops, but the cluster needs 4",
      hint: "set `MaxSessions 10` in sshd_config (see /etc/ssh/sshd_config:7), and reload sshd",
    },
  ]);
  assert.equal(verdict("sshd-maxsessions 6\nsshd-disableforwarding yes"), { faults: [], warnings: [] });

  for (const sessions of [4, 5]) {
    const { faults, warnings } = verdict(`sshd-maxsessions ${sessions}`);
    assert.equal(faults, []);
    assert.match(warnings[0]?.message ?? "", /MaxSessions \d for user ops.*delay a failover/);
  }
});

test("the hint for sudo names requiretty if that is the cause", () => {
  const hint = (more) => judgeMachine(machine, { ...good, isRoot: false, ...more }).faults[0].hint;
  assert.match(hint({}), "ops ALL=(ALL) NOPASSWD: ALL");
  assert.match(hint({ sudoRequiresTty: true }), "Defaults:ops !requiretty");
});

test.run();
