import { test } from "uvu";
import * as assert from "uvu/assert";
import { createRunningSearch } from "../../../../src/core/machine/systemd/running-units.ts";
import { FlotillaError } from "../../../../src/util/error.ts";

const row = (name) => [name, "", "loaded", "active", "running", "", "/", 0, "", "/"];

/** getty@tty1.service runs, and has the alias autovt@tty1.service. */
function systemd() {
  const id = "getty@tty1.service";
  const calls = [];

  const properties = Object.entries({ Id: id, FragmentPath: "/lib/systemd/system/getty@.service" });
  const bus = { call: async () => [properties.map(([name, value]) => [name, { signature: "s", value }])] };

  const search = createRunningSearch(bus, async (member, ...args) => {
    calls.push(member);
    if (member === "ListUnitsByNames") return [args[0].map(() => row(id))];
    if (member === "ListUnitsByPatterns") return [args[1].includes("*@tty1.service") ? [row(id)] : []];
    if ([id, "autovt@tty1.service"].includes(args[0])) return ["/"];
    throw new FlotillaError("systemd-no-such-unit", "not loaded");
  });

  return { search, calls };
}

test("simultaneous questions about instances share one call", async () => {
  const { search, calls } = systemd();
  const answers = await Promise.all([1, 2, 3].map((number) => search([`web@${number}.service`])));
  assert.equal([answers.flat(), calls], [[], ["ListUnitsByPatterns"]]);
});

test("an instance is found under its alias, but not by its ending alone", async () => {
  const found = await systemd().search(["web@tty1.service", "autovt@tty1.service", "web.service"]);
  assert.equal(
    found.map(({ name, isAlias }) => [name, isAlias]),
    [["autovt@tty1.service", true]],
  );
});

test.run();
