import { test } from "uvu";
import { openReader, stepsOfPage } from "../../tools/docs/reader.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { poolPackages } from "../fixtures/pool.ts";

const rig = await openTestRig(import.meta.url, { machines: 3, packages: poolPackages });

test("the commands of the tutorial work as written", async () => {
  const reader = await openReader(rig);
  await reader.follow(stepsOfPage("tutorial.md"));
  await reader.run({ at: "the pool", text: "flotillactl data list store", expect: "/flotilla-pool/store" });
});

test.run();
