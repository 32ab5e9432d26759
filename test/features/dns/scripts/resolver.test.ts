import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseResolver, plainServer } from "../../../../src/features/dns/scripts.ts";

const said = (link: string, route = "yes") => `dns
Global: 192.0.2.1 192.0.2.2:5353
Link 2 (eth0):${link}
Link 3 (wg0): 10.0.0.1
domain
Global: ~flotilla
Link 2 (eth0): lan
Link 3 (wg0): ~corp
default-route
Global
         Protocols: +LLMNR +mDNS -DNSOverTLS DNSSEC=no/unsupported
  resolv.conf mode: foreign
Current DNS Server: 192.0.2.1
        DNS Servers 192.0.2.1
Link 2 (eth0): ${route}
Link 3 (wg0): no
`;

test("what systemd-resolved says of the whole machine and of its links", () => {
  const state = {
    ...{ servers: ["192.0.2.1", "192.0.2.2:5353"], domains: ["~flotilla"] },
    ...{ isServedByLinks: true, isKeptToLinks: false, isBypassed: false, isQueried: false, hasRelay: false },
  };
  assert.equal(parseResolver(said(" 198.51.100.1")), state);
  assert.equal(parseResolver(said("")), { ...state, isServedByLinks: false }, "only the VPN has a server");
  assert.equal(parseResolver(said(" 198.51.100.1", "no")).isServedByLinks, false);
});

test("a server is written as systemd-resolved writes it", () => {
  const servers = ["192.0.2.1:53", "192.0.2.1:5353", "[2001:DB8:0::1]:53", "2001:db8::1", "fe80::1%eth0"];
  assert.equal(servers.map(plainServer), [
    ...["192.0.2.1", "192.0.2.1:5353", "2001:db8::1", "2001:db8::1", "fe80::1%eth0"],
  ]);
});

test.run();
