import { test } from "uvu";
import * as assert from "uvu/assert";
import { machinesAnswer } from "../../../src/api/contract/machine.ts";
import { unitsAnswer } from "../../../src/api/contract/unit.ts";
import { FlotillaError } from "../../../src/util/error.ts";
import { served } from "../served.ts";

const noQuorum = () => Promise.reject(new FlotillaError("not-leader", "no majority answers"));

test("without a quorum only what was asked for as stale is answered, with its age, and never as running", async () => {
  const cluster = await served(["m1", "m2"], { isLeading: false });
  await cluster.start({ "a.service": "[Service]\nExecStart=/bin/true\n" });
  Object.assign(cluster.consensus, { confirmLeadership: noQuorum });
  assert.is((await cluster.ask("GET", "/v1/units")).status, 503);

  const units = unitsAnswer.parse((await cluster.ask("GET", "/v1/units?stale=1")).json);
  assert.is(units.stale?.member, "here");
  assert.ok(Math.abs((units.stale?.ageMs ?? 0) - 3_000) < 100);

  const [unit] = units.units;
  assert.equal([unit?.name, unit?.desired, unit?.current], ["a.service", "launched", null]);
  assert.equal(unit?.observed[0]?.active, "unknown");

  const machines = machinesAnswer.parse((await cluster.ask("GET", "/v1/machines?stale=1")).json);
  assert.equal(
    machines.machines.map(({ status }) => status),
    ["unknown", "unknown"],
  );
  assert.is((await cluster.ask("GET", "/v1/members?stale=1")).json.error.code, "stale-unsupported");
  await cluster.end();
});

test("a leader says what it sees itself; of a machine that nobody reaches no unit runs, stale or not", async () => {
  const cluster = await served(["m1", "m2"]);
  await cluster.start({ "a.service": "[Service]\nExecStart=/bin/true\n" });

  const active = async (query: string) => {
    const { units } = unitsAnswer.parse((await cluster.ask("GET", `/v1/units${query}`)).json);
    return units[0]?.observed[0]?.active;
  };

  assert.equal([await active(""), await active("?stale=1")], ["active", "active"]);
  const home = cluster.machines[cluster.home("a.service") ?? ""];
  home!.link.close(new FlotillaError("machine-silent", "no answer"));
  await new Promise(setImmediate);
  assert.equal([await active(""), await active("?stale=1")], ["unknown", "unknown"]);

  const fleet = await cluster.ask("GET", "/fleet/v1/state");
  assert.equal(fleet.json.states, []);
  await cluster.end();
});

test.run();
