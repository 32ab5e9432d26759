import { test } from "uvu";
import * as assert from "uvu/assert";
import { formatEndpoint, parseEndpoint } from "../../../src/api/client/endpoint.ts";

test("an endpoint is read as it is written", () => {
  for (const text of [
    "unix:///run/a.sock",
    "https://m1:7442",
    "https://[2001:db8::1]:443",
    "http://127.0.0.1:80",
    "http://[::1]:8080",
  ]) {
    assert.is(formatEndpoint(parseEndpoint(text, {})), text);
  }

  assert.equal(parseEndpoint("file:///run/a.sock", {}), { kind: "unix", path: "/run/a.sock" });
  assert.equal(parseEndpoint("http://localhost", {}), { kind: "http", host: "localhost", port: 80 });
});

test("http stays on this machine", () => {
  for (const text of ["http://192.0.2.1:80", "http://m1", "http://127.0.0.1.example.org"]) {
    assert.throws(() => parseEndpoint(text, {}), /refusing an unencrypted connection/, text);
  }
});

test("what is no endpoint is refused", () => {
  for (const text of ["bogus", "ftp://x", "unix://relative", "", "https://"]) {
    assert.throws(() => parseEndpoint(text, {}), /invalid endpoint/, text);
  }
});

test.run();
