import "../../features.ts";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { commandsToAllow, commandsToTrust, parseFirewall } from "../../../src/bootstrap/firewall.ts";
import { TUNNEL_PREFIX } from "../../../src/features/sync-volumes/decisions/ports.ts";
import { engineFile } from "../../../src/features/sync-volumes/scripts.ts";
import { shellScript } from "../../../src/util/shell-script.ts";
import { missing, skipFileIf } from "../../needs.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";

// The tunnel's addresses and MTU, in two network namespaces. A veth pair takes the place of WireGuard.

skipFileIf(rigAvailable() ?? missing("ip", "iptables"));
const sides = ["a", "b"].map((name) => `flotilla-tunnel-${process.pid}-${name}`);
const state = mkdtempSync(`${tmpdir()}/flotilla-tunnel-`);
const ip = (...args) => execFileSync("ip", args, { encoding: "utf8" }).trim();
const on = (side, script) => ip("netns", "exec", sides[side], "bash", "-c", script);

test.before.each(() => {
  for (const name of sides) ip("netns", "add", name);
  for (const name of ["lan", "flsync0"]) {
    on(0, `ip link add ${name} type veth peer name ${name} netns ${sides[1]}`);
  }

  for (const side of [0, 1]) {
    on(side, `ip link set lo up; ip link set lan up; ip address add 192.0.2.${side + 1}/24 dev lan`);
  }
});

test.after.each(() => {
  for (const name of sides) ip("netns", "delete", name);
});

test.after(() => rmSync(state, { recursive: true }));

const [functions] = engineFile().text.split("# --- Tasks");

/** Returns the addresses that DRBD is given. */
function connect(side, prefix = "", peer = `192.0.2.${2 - side}`) {
  const script = `${functions}
    killed_after() { shift; "$@"; }; wg() { cat >/dev/null; }; drbdsetup() { echo "$3 $4"; }
    state=${state} number=0 copy=${side + 1} resource=r discards=no link=
    order=([address]=own [peer]=${peer} [peer_copy]=${2 - side} [encrypted]=yes [secret]=s [tunnel]=${prefix})
    connect >&2 && echo "$output"`;

  return on(side, script).match(/(\d+\.){3}\d+/g);
}

test("a record without a prefix keeps the addresses of release 0.7.0", () => {
  assert.equal(connect(0), ["169.254.232.1", "169.254.233.1"]);
});

test("the commands of bootstrap admit the tunnel to a firewall like that of Oracle Cloud", () => {
  const firewall = () => parseFirewall(on(1, shellScript("bootstrap/scripts/firewall.sh")));
  assert.is(firewall().kind, undefined);

  on(0, "iptables -A OUTPUT -d 169.254.0.0/16 -p tcp -j REJECT --reject-with icmp-host-prohibited");
  on(1, "iptables -A INPUT -j REJECT --reject-with icmp-host-prohibited");

  const [[, peer], [own]] = [0, 1].map((side) => connect(side, TUNNEL_PREFIX));
  assert.is(peer, own);

  // Nothing listens, so only a packet that has passed both firewalls is refused.
  const passes = (address) =>
    /refused/.test(on(0, `LC_ALL=C bash -c ': </dev/tcp/${address}/17800' 2>&1 || :`));

  assert.equal([peer, "192.0.2.2"].map(passes), [false, false]);

  const outer = {
    protocol: "tcp",
    source: "192.0.2.1",
    destination: "192.0.2.2",
    firstPort: 17800,
    port: 17999,
  };

  for (const command of [
    ...commandsToTrust(firewall(), "flsync+"),
    ...commandsToAllow(firewall(), [outer]),
  ]) {
    on(1, command);
  }

  assert.equal([peer, "192.0.2.2"].map(passes), [true, true]);
  assert.ok(firewall().hasTunnelRule);
});

test("the tunnel's packets fit the route to the peer", () => {
  const mtuAfter = (change, peer) => {
    on(0, change);
    connect(0, TUNNEL_PREFIX, peer);
    return Number(on(0, "cat /sys/class/net/flsync0/mtu"));
  };

  assert.is(mtuAfter("ip link set lan mtu 9000"), 1360);
  assert.is(mtuAfter("ip link set lan mtu 1280"), 1220);
  assert.is(mtuAfter("ip address add 2001:db8::1/64 dev lan nodad", "2001:db8::2"), 1200);
  assert.is(mtuAfter("ip route add 192.0.2.2 dev lan mtu lock 1100"), 1040);
});

for (const [family, prefix, endpoint] of [
  ["IPv4", "192.0.2.", "ipv4:192.0.2.2:17800"],
  ["IPv6", "2001:db8::", "ipv6:[2001:db8::2]:17800"],
]) {
  test(`a blocked link admits no ${family} connection of its volume until the next connect`, () => {
    for (const side of [0, 1]) on(side, `ip address add 2001:db8::${side + 1}/64 dev lan nodad`);

    const answers = (side, port) =>
      /refused/.test(
        on(side, `LC_ALL=C timeout 3 bash -c ': </dev/tcp/${prefix}${2 - side}/${port}' 2>&1 || :`),
      );

    const probe = () => [answers(0, 17800), answers(1, 17800), answers(0, 17801)];
    on(0, `${functions}\nstate=${state}; echo 'own ${endpoint} no' >$state/link; block_link && block_link`);
    assert.equal(probe(), [false, false, true]);

    connect(0);
    assert.equal(probe(), [true, true, true]);
  });
}

test.run();
