import { test } from "uvu";
import * as assert from "uvu/assert";
import { findTemplate } from "../../src/template/find.ts";
import { resolveParameters } from "../../src/template/template.ts";
import { releasesWith } from "./release.ts";

interface Recorded {
  name: string;
  unit: string;
  parameters: { name: string; default: unknown; example: unknown; required: boolean }[];
}

/** The changelog gives the upgrade step for these, and removed-templates.test.ts checks it. */
const removed = [
  "btrfs-backup.service",
  "btrfs-restore.service",
  "drbd.service",
  "drbd.mount",
  "drbd-primary.service",
];

/** The changelog gives the upgrade step for these defaults, which were unsafe. */
const corrected = { "redis@.service": { min_replicas: 1 } };

for (const { commit, text } of releasesWith("templates.json")) {
  for (const { name, unit, parameters } of JSON.parse(text("templates.json")) as Recorded[]) {
    if (removed.includes(name)) continue;

    test(`${name} of ${commit} keeps its unit name, parameters and defaults`, async () => {
      const template = await findTemplate(name);
      assert.is(template.unit, unit);

      for (const each of parameters.filter(({ required }) => !required)) {
        const expected = corrected[name]?.[each.name] ?? each.default;
        assert.equal(template.parameters[each.name]?.default, expected, `the default of ${each.name}`);
      }

      const given = Object.fromEntries(parameters.map((each) => [each.name, each.example ?? each.default]));

      // Throws if a parameter is gone, rejects its documented value, or is new and required.
      resolveParameters(template.parameters, given, name);
    });
  }
}

test.run();
