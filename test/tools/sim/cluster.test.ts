import { test } from "uvu";
import * as assert from "uvu/assert";
import { plant } from "./planting.ts";
import { themes } from "./whole/themes/themes.ts";
import { replayCommand } from "./workers.ts";

const simulate = await plant();

for (const scene of Object.keys(themes)) {
  test(`the scene ${scene} has no violation`, async () => {
    assert.equal((await simulate(1, scene)).violations, [], `replay: ${replayCommand({ scene, seed: 1 })}`);
  });
}

test("a seed gives the same run again", async () => {
  assert.equal((await simulate(3)).trace, (await simulate(3)).trace);
});

test.run();
