import { once } from "node:events";
import { createServer } from "node:https";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { clientOf, ensureAuthority, ensureCertificate } from "../../src/bootstrap/authority.ts";
import { systemClock } from "../../src/util/clock.ts";

test("bootstrap reaches a member whose certificate has a former address, but no other member there", async () => {
  const now = new Date();
  const authority = await ensureAuthority("shop", undefined, now);
  const issued = await ensureCertificate(authority, { name: "m1", address: "192.0.2.1" }, undefined, now);

  const server = createServer(issued, (_, response) => response.end('{"leader":"m1"}'));
  await once(server.listen(0, "127.0.0.1"), "listening");

  const run = { file: { memberPort: server.address().port - 1 }, clock: systemClock };
  const ask = (name: string) =>
    clientOf(run, { operator: { ca: authority.cert } }, { name, address: "127.0.0.1" }).call(
      "GET /v1/version",
    );

  try {
    assert.is((await ask("m2").catch((error) => error)).code, "endpoint-untrusted");
    assert.equal(await ask("m1"), { leader: "m1" });
  } finally {
    server.close().closeAllConnections();
  }
});

test.run();
