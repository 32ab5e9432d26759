import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../src/core/unit/unit.ts";
import { findTemplate } from "../../src/template/find.ts";
import { renderTemplate } from "../../src/template/render.ts";

const template = await findTemplate("caddy.service");

const optionsOf = (settings) =>
  parseUnit("ingress.service", renderTemplate(template, settings).text).flotilla;

test("the proxy declares the ports that it binds", () => {
  const portsOf = (hosts, more = {}) =>
    optionsOf({ routes: hosts.map((host) => `${host}=web.service:http`), ...more })
      .ports.map(({ port, protocol }) => `${port}/${protocol}`)
      .join(" ");

  assert.is(portsOf([]), "80/tcp 443/tcp 443/udp");
  assert.is(portsOf(["http://a.test", "b.test:80"]), "80/tcp");
  assert.is(portsOf(["a.test", "https://b.test", ":443"]), "80/tcp 443/tcp 443/udp");
  assert.is(portsOf(["http://a.test:8080", ":8081"]), "8080/tcp 8081/tcp");
  assert.is(portsOf(["a.test:8443"]), "80/tcp 8443/tcp 8443/udp");
  assert.is(portsOf(["a.test"], { directives: ["bind 192.0.2.7"] }), "");
});

test("a duplicate route and a malformed trusted proxy are refused", () => {
  assert.throws(
    () => optionsOf({ routes: ["a.test=a.service", "https://a.test=b.service"] }),
    /routed twice/,
  );

  for (const network of ["lb.test", "192.0.2.0/33", "192.0.2", "fe80::1%eth0"]) {
    assert.throws(() => optionsOf({ trusted_proxies: [network] }), /is not of type network/);
  }

  assert.ok(optionsOf({ trusted_proxies: ["2001:db8::/64", "192.0.2.1"] }).proxy);
});

test.run();
