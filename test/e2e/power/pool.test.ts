import { test } from "uvu";
import { around, testPowerCuts } from "../fixtures/power-walk.ts";

testPowerCuts("sqlite-restic-both-dynamic", ["cut-during-import", ...around("snapshot", "move", "restore")]);

test.run();
