import { test } from "uvu";
import { around, testPowerCuts } from "../fixtures/power-walk.ts";

testPowerCuts("redis-pinned", around("upgrade", "rotation"));

test.run();
