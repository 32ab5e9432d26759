import { test } from "uvu";
import * as assert from "uvu/assert";
import { served } from "../../api/served.ts";

const unit = "app.service";
const text = "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nData=/srv/app\nDataStandby=btrfs\n";

test("a release whose snapshot fails is refused and leaves no restore point, unless that is optional", async () => {
  // Its machines fail every backup operation.
  const { start, pass, ask, leader, end } = await served(["m1", "m2"]);
  try {
    await start({ [unit]: text });
    await pass(10_000);

    const release = (more) =>
      ask("POST", "/v1/restore-points", { body: { units: [{ name: unit, uses: [], ...more }] } });

    assert.match(JSON.stringify((await release({})).json), "release-unsaved");
    assert.is(leader.view.state.restorePoints.size, 0);
    assert.is((await release({ isOptional: true })).json.datasets[0].snapshot, null);
  } finally {
    await end();
  }
});

test.run();
