import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { renderArgument } from "../../src/template/settings.ts";

const settings = { name: "db", disk: "/dev/vdb", machines: ["m1=192.0.2.11", "m2=192.0.2.12"] };

test("a DRBD resource without a secret is rendered with a warning", async () => {
  const { warnings } = await renderArgument("drbd.service.njk", settings);
  assert.match(warnings.join(), "set secret=FILE");
});

test("the secret comes from the cluster, or from a file on the machine", async () => {
  const shipped = await renderArgument("drbd.service.njk", { ...settings, secret: "db.secret" });
  assert.equal(shipped.warnings, []);
  assert.match(shipped.text, /cram-hmac-alg.*%t\/flotilla-files\/%n\/db.secret\n.*\nSecret=db.secret\n/s);

  const local = await renderArgument("drbd.service.njk", { ...settings, secret: "/etc/db.secret" });
  assert.match(local.text, "/etc/db.secret");
  assert.not.match(local.text, "Secret=");
});

test.run();
