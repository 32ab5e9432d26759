import { test } from "uvu";
import * as assert from "uvu/assert";
import { hostOf, readAddress } from "../../../src/core/raft/address.ts";

test("an address is a host and a port, and leaves room for the API's port", () => {
  assert.equal(readAddress("192.0.2.11:7400"), { host: "192.0.2.11", port: 7400 });
  assert.equal(readAddress("m1.example.org:7400"), { host: "m1.example.org", port: 7400 });
  assert.equal(readAddress("[2001:db8::1]:7400"), { host: "2001:db8::1", port: 7400 });

  for (const text of ["", "bar", "bar:", ":7400", "m1:0", "m1:65535", "m1:-1", "2001:db8::1:7400", "a b:1"]) {
    assert.is(readAddress(text), undefined, text);
  }
});

test("the host of a member is written as the address of its machine", () => {
  assert.is(hostOf({ address: "192.0.2.1:7400" }), "192.0.2.1");
  assert.is(hostOf({ address: "[2001:db8::1]:7400" }), "2001:db8::1");
});

test.run();
