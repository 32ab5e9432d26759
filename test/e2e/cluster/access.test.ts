import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { bootstrapCluster, type Cluster, setLeading } from "../../tools/rig/cluster.ts";
import { ensureKey } from "../../tools/rig/disk.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

// The operator reaches only a jump host, and that only the machines' public names. Nothing has an IPv4 address.
// The logins print text, and their shells are zsh and fish.

const profile = [
  "sudo",
  "port",
  "public",
  "names",
  "jump",
  "ipv6",
  "noisy",
  "shells",
  "no-forwarding",
  "noexec",
] as const;

const rig = await openTestRig(import.meta.url, { machines: 3, profile });
const [m1, m2] = rig.machines;
const file = `${rig.directory}/operator/cluster.toml`;
let cluster: Cluster;

test("bootstrap creates the cluster on the private addresses, and a second run changes nothing", async () => {
  cluster = await bootstrapCluster(rig, undefined, {}, "[dns]\n");
  const { members } = await cluster.client().call("GET /v1/members");
  assert.equal(
    members.map(({ address }) => address).sort(),
    rig.machines.map(({ address }) => `[${address}]:7400`),
  );

  const { changes, failures } = JSON.parse(await cluster.expect("bootstrap", file, "--json"));
  assert.equal([changes, failures], [[], []]);
});

test("later commands take the same way, also when the first member does not answer", async () => {
  assert.match(await cluster.expect("ssh", "m2", "hostname"), /^m2$/m);
  await setLeading(cluster, m2, true);
  m1.partition();

  try {
    assert.match(await cluster.expect("list-machines"), m2.address);
  } finally {
    m1.heal();
  }
});

test("a login by certificate also passes the jump host", async () => {
  const [ca, key, other] = ["ca", "certified", "certified.toml"].map(
    (name) => `${rig.directory}/operator/${name}`,
  );

  const caKey = ensureKey(ca, "ca");
  ensureKey(key, "certified");
  execFileSync("ssh-keygen", ["-q", "-s", ca, "-I", "test", "-n", "ops", `${key}.pub`]);

  for (const machine of [...rig.machines, rig.jumpHost]) {
    await machine.exec("sh", "-c", `echo 'cert-authority ${caKey}' >>/etc/ssh/rig_keys`);
  }

  writeFileSync(other, readFileSync(file, "utf8").replace(rig.keyFile, "certified"));
  assert.equal(JSON.parse(await cluster.expect("bootstrap", other, "--dry-run", "--json")).failures, []);
});

test("a jump host that forbids forwarding is named", async () => {
  const setting = "/etc/ssh/sshd_config.d/00-test.conf";
  await rig.jumpHost.exec("sh", "-c", `echo AllowTcpForwarding no >${setting}; systemctl restart ssh`);

  const { code, stderr } = await cluster.ctl(["bootstrap", file, "--dry-run"]);
  await rig.jumpHost.exec("sh", "-c", `rm ${setting}; systemctl restart ssh`);
  assert.is(code, 1);
  assert.match(
    stderr,
    /check that ops@jump\S+ reaches port 2222 of m1.example.test, and that its sshd allows TCP forwarding/,
  );
});

test("uninstall takes the same way", async () => {
  await cluster.expect("uninstall", file, "--yes");
  assert.not.match(await m1.exec("ls", "/opt"), "flotilla");
});

test.run();
