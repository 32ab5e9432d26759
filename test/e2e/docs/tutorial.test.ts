import { test } from "uvu";
import { openReader, stepsOfPage } from "../../tools/docs/reader.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

const rig = await openTestRig(import.meta.url, { machines: 3 });

test("the commands of the tutorial work as written", async () => {
  const reader = await openReader(rig);
  await reader.follow(stepsOfPage("tutorial.md"));
});

test.run();
