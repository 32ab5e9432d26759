// Operators other than the one at the first workstation: a user with sudo on the only machine, and a colleague who has only a token
// and an SSH login. The workstation has no route into the mesh.

import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openReader, stepsOfPage } from "../../tools/docs/reader.ts";
import { checkout } from "../../tools/rig/release.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

const rig = await openTestRig(import.meta.url, {
  machines: 4,
  releases: ["trixie"],
  profile: ["mesh"],
  packages: ["nftables", "postgresql"],
  binds: [{ from: checkout, to: "/opt/checkout", isReadOnly: true }],
});

const [, m2, , server] = rig.machines;
const reader = await openReader(rig);

async function run(text: string, more = {}): Promise<string> {
  // The reader would adapt a line that begins with flotillactl to the profile.
  const output = await reader.run({ at: "colleague", text: `true; ${text}`, ...more });
  if (process.env["FLOTILLA_TRANSCRIPT"]) {
    console.log(`[${Math.round(process.uptime())} s] $ ${text}\n${output}`);
  }

  return output;
}

const onServer = (text: string, more = {}): Promise<string> =>
  run(
    `ssh -A -o UserKnownHostsFile=${rig.knownHostsFile} ops@${server.address} 'PATH=/opt/checkout/bin:$PATH; set -e; ${text}'`,
    more,
  );

const withoutContexts = "export XDG_CONFIG_HOME=$PWD/anna";
const [handOver, connect, revoke] = stepsOfPage("guides/security.md");
const variables = [withoutContexts, ...connect.text.match(/^export .*/gm)].join("; ");
const asColleague = (text: string, more = {}): Promise<string> => run(`${variables}; ${text}`, more);
const admin = "flotillactl --token-file anna/admin";

test("the tutorial's commands work for a user with sudo on the only machine", async () => {
  await onServer(`flotillactl init ops@${server.address} --yes`);
  await onServer("flotillactl bootstrap cluster.toml", { expect: "now works on this host" });
  await onServer("flotillactl apply app", { expect: "store.service launched" });
  await onServer("flotillactl exec store redis-cli set greeting ahoy", { expect: "^OK" });
});

test("a tunnel uses sudo, and says so if that is refused", async () => {
  const tunnel = `flotillactl --known-hosts-file ${rig.knownHostsFile} --tunnel`;
  await run(`${tunnel} ops@${server.address} exec store redis-cli get greeting`, { expect: "^ahoy" });

  await server.exec("sh", "-ec", "useradd -m guest; cp -r ~ops/.ssh ~guest; chown -R guest ~guest");
  await run(`${tunnel} guest@${server.address} ps`, { status: "4", expect: "sudo without a password" });
});

test("the manual sets up a colleague and a pipeline", async () => {
  await run("flotillactl init 192.0.2.11 192.0.2.12 192.0.2.13 --max-data-loss 5min --yes");
  assert.match(readFileSync(`${reader.home}/cluster.toml`, "utf8"), /^mesh = /m);
  await run("flotillactl bootstrap cluster.toml", { expect: "record the public address" });

  await run(handOver.text);
  await run("flotillactl token create admin --role admin >anna/admin");
  await run(`${withoutContexts}; ${connect.text}`, { expect: connect.expect });
  await asColleague("SSH_AUTH_SOCK= flotillactl apply app");

  await asColleague("flotillactl --ssh-username ops exec store redis-cli ping", { expect: "^PONG" });
  await asColleague("flotillactl cp store:/etc/hostname copied; cat copied", { expect: "^m[123]$" });
});

test("the colleague cannot add a machine outside the mesh", async () => {
  await asColleague(`${admin} machine add ${server.address} --yes`, {
    status: "1",
    expect: "only bootstrap",
  });
});

test("root on a member keeps the local cluster until cluster use", async () => {
  await run("tar c harbour.flotilla -C ~/.config flotilla >settings.tar");
  await run(`cp settings.tar ${rig.storage.directory}`);
  await onServer(`sudo mkdir -p ${reader.home} /root/.config
    for to in ${reader.home} /root/.config; do sudo tar xf ${rig.storage.mountPoint}/settings.tar -C $to; done`);

  const names = async (): Promise<string[]> =>
    (await onServer("sudo flotillactl list-machines --no-legend --fields name")).match(/^m\d$/gm).sort();

  assert.equal(await names(), ["m4"]);
  await onServer("sudo flotillactl cluster use harbour");
  assert.equal(await names(), ["m1", "m2", "m3"]);
});

test("a machine whose mesh has stopped cannot be confirmed dead until it is off", async () => {
  await m2.exec("systemctl", "stop", "flotilla-mesh");
  await asColleague("flotillactl list-machines --fields name,status", { until: "^m2\\s+(suspect|lost)" });

  const confirm = `${admin} machine confirm-dead m2 --confirm m2`;
  await asColleague(confirm, { status: "1", expect: "m2 answers this host" });
  await asColleague(`flotillactl --endpoint https://${m2.address}:7401 ssh m2 hostname`, { expect: "^m2$" });

  await m2.exec(
    "nft",
    `add table inet own; add chain inet own incoming { type filter hook input priority 0; }; add rule inet own incoming ip saddr ${rig.hostAddress}/30 tcp dport 22 drop`,
  );
  await asColleague(confirm, { status: "1", expect: "m2 answers the leader" });

  await m2.vanish();
  assert.not.match(await asColleague(confirm, { expect: "confirmed dead" }), "cannot tell");
});

test("a revoked token is refused", async () => {
  await run(revoke.text);
  await asColleague("flotillactl ps", { status: "1", expect: "token" });
});

test.run();
