import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { urlOf } from "../../../src/features/proxy/options.ts";

const parse = (lines, name = "a.service") =>
  parseUnit(name, `[X-Flotilla]\nPort=http:80 dns:53/udp\n${lines}\n`).flotilla;

test("Route= is normalized", () => {
  const { routes } = parse("Route=WWW.Example.org/ http://example.org/API/v1/=http\nRoute=https://192.0.2.1");
  assert.equal(routes.map(urlOf), [
    "https://www.example.org",
    "http://example.org/api/v1",
    "https://192.0.2.1",
  ]);
  assert.equal(parse("Route=%i.test", "a@.service").routes, []);
});

test("a Route= that Caddy would reject or interpret is refused", () => {
  const hosts = [
    "*.a.test",
    "a.test:8080",
    "ftp://a.test",
    "http://",
    "/api",
    "a..test",
    "a.test.",
    "-a.test",
    "a,b",
    "{host}",
    `${"a".repeat(64)}.test`,
  ];

  const paths = ["/*", "//a", "/a/../b", "/{$HOME}", "/a?b", "/#"].map((path) => `a.test${path}`);
  for (const route of [...hosts, ...paths, '"a.test b"']) {
    assert.throws(() => parse(`Route=${route}`), /invalid value: Route=/, route);
  }
});

test("the error for a list with commas says how to write several hosts", () => {
  assert.throws(
    () => parse("Route=a.test,b.test"),
    (error) => error.hint.includes("separate several routes with spaces"),
  );
});

test("a route needs a TCP port, and is given once", () => {
  assert.throws(() => parse("Route=a.test=dns"), /https:..a.test has no port/);
  assert.throws(() => parse("Port=\nRoute=a.test"), /has no port/);
  assert.throws(() => parse("Route=a.test A.test/"), /is routed twice/);
  assert.throws(() => parse("ProxyCertificate=a.pem"), /no effect without Proxy=/);
});

test.run();
