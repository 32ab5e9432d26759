import { test } from "uvu";
import * as assert from "uvu/assert";
import { leading } from "../../../core/leader/leading.ts";

const web = "web.service";

test("a paused container is unhealthy until it continues or restarts", async () => {
  const { leader, start, pass, machines } = await leading("m1");
  const health = () => leader.healthChecks.of(web)?.health;
  let paused = [];

  leader.controllers.get("m1").link.findPausedContainers = async () => paused;
  await start({ [web]: "[X-Container]\nImage=web\n[Service]\nExecStart=/bin/x\n" });
  machines["m1"].become(web, "active/running");

  for (const expected of [undefined, "unhealthy", undefined, "unhealthy"]) {
    paused = expected ? [web] : [];
    await pass(11_000);
    assert.is(health(), expected);
  }

  paused = [];
  machines["m1"].become(web, "inactive");
  await pass(10);
  assert.is(health(), undefined);
});

test.run();
