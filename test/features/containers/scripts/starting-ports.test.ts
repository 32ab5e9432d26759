import { test } from "uvu";
import * as assert from "uvu/assert";
import { wantedOn } from "../../../../src/core/reconcile/wanted.ts";
import { leading } from "../../../core/leader/leading.ts";

for (const [published, network, refused] of [
  ["3000:80", "hosting", ":3000"],
  ["192.0.2.1:2999-3001:79-81", "web", "192.0.2.1:3000"],
  ["3000:80/udp", "web", undefined],
  ["3000:80", "host", undefined],
  ["3000:80", "pasta", undefined],
]) {
  test(`a start with ${published} on the network ${network} refuses ${refused ?? "nothing"}`, async () => {
    const { start, leader } = await leading("m1");
    await start({
      "web.service": `[X-Container]\nPublishPort=${published}
[Service]\nExecStart=/bin/podman run --network ${network} web\n[X-Flotilla]\nPort=http:3000\n`,
    });

    const wanted = JSON.stringify(wantedOn(leader.view, "m1", "web.service"));
    assert.is(/refuse %n ([^\\]+)/.exec(wanted)?.[1], refused);
  });
}

test.run();
