import { test } from "uvu";
import { around, testPowerCuts } from "../fixtures/power-walk.ts";

testPowerCuts("postgresql-replicated-lease", around("clone", "rewind"));

test.run();
