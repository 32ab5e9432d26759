import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseClusterTraces } from "../../../../src/core/machine/probes/probe.ts";

test("what was printed of a machine", () => {
  assert.equal(parseClusterTraces("obeys c1\nunit a@1.service active\nunit b.mount failed\n"), {
    obeys: "c1",
    units: [
      { name: "a@1.service", active: "active" },
      { name: "b.mount", active: "failed" },
    ],
  });
  assert.equal(parseClusterTraces(""), { obeys: null, units: [] });
});

test.run();
