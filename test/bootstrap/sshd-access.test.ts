import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createReport } from "../../src/bootstrap/run.ts";
import { excludingSetting } from "../../src/bootstrap/sshd-access.ts";
import { inspectMachines } from "../../src/bootstrap/survey.ts";
import { localLogin } from "../core/machine/ssh/local-login.ts";

test("the settings that exclude ops at 192.0.2.1, and those that do not or may not", () => {
  const cases = {
    AllowUsers: [
      "allowusers root",
      "allowusers Ops",
      "allowusers root\nallowusers ops@198.51.100.7",
      "allowusers ops@192.0.2.128/25,2001:db8::/32",
      "allowusers ops@192.0.2.0/24,!192.0.2.1",
      "allowusers ops@192.0.2.1?",
      "allowusers ops@*.example.org\nusedns no",
      "allowusers root@*.example.org\nusedns yes",
    ],
    DenyUsers: ["denyusers o*", "DenyUsers *@192.0.2.*\nAllowUsers ops"],
    AllowGroups: ["allowgroups domain"],
    DenyGroups: ["denygroups wheel"],
    PubkeyAuthentication: ["pubkeyauthentication no"],
    AuthenticationMethods: ["authenticationmethods publickey,password publickey,publickey"],
    none: [
      "",
      "allowusers root\nallowusers o?s",
      "allowusers ops@198.51.100.7,192.0.2.0/24",
      "allowusers ops@*.example.org\nusedns yes",
      "denyusers ops@*,!*.example.org\nusedns yes",
      "denyusers ops@*,!192.0.2.0/24",
      "allowgroups domain users",
      "authenticationmethods any\npermitrootlogin no",
      "authenticationmethods publickey,password publickey",
    ],
  };

  const judge = (settings, user = "ops", address = "192.0.2.1") =>
    excludingSetting(`group wheel\ngroup domain users\n${settings}`, user, address)?.keyword ?? "none";

  for (const [keyword, list] of Object.entries(cases)) {
    for (const settings of list) assert.is(judge(settings), keyword, settings);
  }

  assert.is(judge("permitrootlogin no", "root"), "PermitRootLogin");
  assert.is(judge("allowusers ops@2001:db8::/32", "ops", "2001:db8::1"), "none");
});

test("bootstrap refuses a machine that certainly excludes a member, and otherwise only warns", async () => {
  const bin = mkdtempSync(join(tmpdir(), "flotilla-"));
  const programs = {
    sshd: 'echo "$SETTINGS"',
    ip: 'echo "192.0.2.2 $ROUTE uid 0"',
    grep: 'case "$*" in *AllowUsers*) echo "/etc/ssh/sshd_config:7:AllowUsers" ;; *Match*) echo "$MATCH" ;; esac',
    cat: 'case $1 in /etc/machine-id) printf %032d 1 ;; *) exec /bin/cat "$@" ;; esac',
  };

  const machines = [1, 2].map((n) => ({
    ...{ name: `m${n}`, address: `192.0.2.${n}` },
    ...{ port: 22, user: "root", isMember: n === 1 },
  }));

  const inspect = async (more, mesh?: string) => {
    const env = {
      PATH: `${bin}:${process.env.PATH}`,
      SSH_CONNECTION: "198.51.100.7 5000 192.0.2.2 22",
      SETTINGS: "allowusers root@198.51.100.7",
      ROUTE: "dev eth0 src 192.0.2.1",
      ...more,
    };

    const report = createReport(() => {}, 0);
    const logins = machines.map((machine) => ({ machine, connection: localLogin({ env }) }));
    const state = { founding: () => "none" };

    await inspectMachines(
      { file: { machines, mesh }, state, report, signal: new AbortController().signal },
      logins,
    );

    const find = (list) => list.find(({ about, message }) => about === "m2" && /AllowUsers/.test(message));
    return { failure: find(report.failures), warning: find(report.warnings) };
  };

  try {
    for (const [name, text] of Object.entries(programs)) {
      writeFileSync(join(bin, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
    }

    const { failure } = await inspect({});
    assert.match(failure?.message ?? "", "AllowUsers in sshd_config excludes user root from m1 (192.0.2.1)");
    assert.match(failure.hint, "add `root@192.0.2.1` to AllowUsers (see /etc/ssh/sshd_config:7)");

    // The mesh has no route before bootstrap builds it.
    const meshed = await inspect({ ROUTE: "via 192.0.2.254 dev eth0" }, "10.77.0.0/16");
    assert.match(meshed.failure?.hint ?? "", /AllowUsers.*delete mesh from cluster.toml/);

    for (const doubt of [
      { ROUTE: "via 192.0.2.254 dev eth0 src 192.0.2.1" },
      { ROUTE: "dev eth0 src 192.0.2.11" },
      { SETTINGS: "allowusers other" },
      { MATCH: "Match Host *.example.org" },
    ]) {
      const { failure, warning } = await inspect(doubt);
      assert.is(failure, undefined);
      assert.match(warning.message, "may exclude");
    }
  } finally {
    rmSync(bin, { recursive: true });
  }
});

test("Tailscale SSH is refused where the members would reach it", async () => {
  const bin = mkdtempSync(join(tmpdir(), "flotilla-"));
  const programs = {
    tailscaled: 'sh "$@"; exit',
    systemctl: "true",
    cat: 'case $1 in /etc/machine-id) printf %032d 1 ;; *) exec /bin/cat "$@" ;; esac',
  };

  const env = { PATH: `${bin}:${process.env.PATH}`, SSH_CONNECTION: "100.64.0.9 5000 100.64.0.1 22" };

  const inspect = async (...addresses) => {
    const machines = addresses.map((address) => ({
      name: address,
      address,
      port: 22,
      user: "root",
      isMember: true,
    }));

    const report = createReport(() => {}, 0);
    const login = { machine: machines[0], connection: localLogin({ env, shell: join(bin, "tailscaled") }) };
    await inspectMachines({ file: { machines }, report, signal: new AbortController().signal }, [login]);

    return ["failures", "warnings"].filter((kind) =>
      /Tailscale SSH.*--ssh=false/.test(JSON.stringify(report[kind])),
    );
  };

  try {
    for (const [name, text] of Object.entries(programs)) {
      writeFileSync(join(bin, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
    }

    assert.equal(await inspect("100.64.0.1", "100.64.0.2"), ["failures"]);
    assert.equal(await inspect("100.64.0.1"), ["warnings"]);
    assert.equal(await inspect("192.0.2.1", "192.0.2.2"), []);
  } finally {
    rmSync(bin, { recursive: true });
  }
});

test.run();
