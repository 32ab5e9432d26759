import { test } from "uvu";
import * as assert from "uvu/assert";
import { expiryWarning } from "../../../src/api/contract/expiry.ts";

const end = Date.parse("2030-06-30T12:00:00Z");
const said = (at: string) => expiryWarning("the certificate of m1", end, Date.parse(at));

test("the end of a certificate is said thirty days before, and after it", () => {
  const renews = "; run flotillactl bootstrap cluster.toml to renew it";
  assert.is(said("2030-05-31T11:00:00Z"), undefined);
  assert.is(said("2030-06-20T12:00:00Z"), `the certificate of m1 expires in 10 days, on 2030-06-30${renews}`);
  assert.is(said("2030-07-01T00:00:00Z"), `the certificate of m1 expired on 2030-06-30${renews}`);
  assert.is(expiryWarning("a member without one", null, end), undefined);
});

test.run();
