import { test } from "uvu";
import { around, testPowerCuts } from "../fixtures/power-walk.ts";

testPowerCuts("sqlite-restic-uploads", [...around("snapshot", "move", "restore"), "cut-after-import"]);

test.run();
