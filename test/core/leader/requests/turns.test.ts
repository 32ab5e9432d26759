import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { isTransient } from "../../../../src/api/client/sender.ts";
import { explain } from "../../../../src/api/server/explain.ts";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { hooksOf } from "../../../../src/core/feature.ts";
import { asIf } from "../../../../src/core/leader/requests/checks.ts";
import { createRequests } from "../../../../src/core/leader/requests/requests.ts";
import { mapInTurns, timedCheck } from "../../../../src/core/leader/requests/turns.ts";
import { defaultLease } from "../../../../src/core/lease/bound.ts";
import { contextOf } from "../../../../src/core/unit/parse-context.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { dryRun } from "../../../../src/features/apply/requests.ts";
import { readCommands } from "../../../../src/features/datasets/options/state-directories.ts";
import { systemClock } from "../../../../src/util/clock.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { cpuMs } from "../../../cpu-time.ts";
import { type Leading, leading } from "../leading.ts";
import { baseNames, lineShapes, listShapes, unitOf, valueShapes } from "./shapes.ts";

const service = "[Service]\nExecStart=/bin/app\n";
const start = { desired: "launched", replace: true } as const;
const endless = () => /(a+)+b/.test("a".repeat(100));

/** Only on the system's clock do the checks of `requests` have a time limit. */
async function withLeader(run: (cluster: Leading) => Promise<void>) {
  const cluster = await leading("m1", "m2");
  try {
    await run({ ...cluster, requests: createRequests({ ...cluster.leader, clock: systemClock }) });
  } finally {
    cluster.leader.end();
  }
}

test("a check that never ends is refused for good, and leaves the catalog as it was", () =>
  withLeader(async ({ leader, requests, replica, start: startUnits }) => {
    await startUnits({ "a.service": service });
    const { catalog } = leader.view;
    const stored = catalog.get("a.service");
    const other = parseUnit("b.service", `${service}[Unit]\nRequires=a.service\n`);

    const hooks = hooksOf("requests").find(({ checkUnit }) => checkUnit)!;
    const { checkUnit } = hooks;
    hooks.checkUnit = (unit) => void asIf(leader.view, [unit, other], endless);

    const given = [{ name: "a.service", text: `${service}User=a\n` }];
    const error = await dryRun(requests, given, [{ action: "submit", names: ["a.service"] }])
      .catch((error) => error)
      .finally(() => (hooks.checkUnit = checkUnit));

    assert.is(error.message, "a check of a.service exceeded the limit of 0.35 s of CPU time");
    assert.is(explain(error, replica.state.machines).status, 400);
    assert.not(isTransient(error, true));

    assert.is(catalog.get("a.service"), stored);
    assert.is(catalog.get("b.service"), undefined);
    assert.equal(catalog.group("a.service"), ["a.service"]);
  }));

test("after a long check, the checks of all requests rest", async () => {
  let nowMs = 0;
  const order = [];

  const after = (ms: number, run: () => void) => {
    order.push(`rest ${ms}`);
    setImmediate(run);
  };

  const leader = { clock: { now: () => nowMs, after }, view: { state: { lease: defaultLease } } } as never;

  const check = (name: string) => {
    order.push(name);
    nowMs += 200;
  };

  await Promise.all([mapInTurns(leader, ["a", "b"], check), timedCheck(leader, ["c"], () => check("c"))]);
  assert.equal(
    order.map((entry) => entry.split(" ")[0]),
    ["a", "rest", "c", "rest", "b", "rest"],
  );
  assert.is(order[1], "rest 100");
});

test("lists that are compared in pairs have a limit, which the refusal names", () =>
  withLeader(async ({ leader }) => {
    const requests = createRequests(leader);
    const cases = {
      "a list in StateDirectory=": /has \d+ state directories and volumes, and the limit is 2000$/,
      "a list in RequiresMountsFor=": /has \d+ paths in RequiresMountsFor= .* the limit is 2000$/,
      "many Route=": /has \d+ routes, and the limit is 2000$/,
      "a list in Port=": /has \d+ ports and addresses, and the limit is 2000$/,
      "a list in Conflicts=": /has \d+ characters in Conflicts= or Replaces=, and the limit is 8000$/,
    };

    for (const [title, message] of Object.entries(cases)) {
      const shape = listShapes.find((one) => one.title === title)!;
      const text = unitOf("routed", shape, title === "many Route=" ? 56_000 : 24_000);
      const error = await requests
        .submit([{ name: "a.service", text }], start, title)
        .catch((error) => error);
      assert.match(error.message, message);
    }
  }));

test("a unit is accepted with many blank lines, directories and hosts", () =>
  withLeader(async ({ start: startUnits, home }) => {
    const list = (item: (n: number) => string) => Array.from({ length: 1_999 }, (_, n) => item(n));
    const units = {
      "blank.service": service + "\n".repeat(60_000),
      "state.service": `${service}StateDirectory=${list((n) => `s${n}`).join(" ")}\n`,
      "hosts.service": `${service}[X-Flotilla]\nPort=http:80\n${list((n) => `Route=h${n}.example.org\n`).join("")}`,
    };

    for (const [name, text] of Object.entries(units)) {
      await startUnits({ [name]: text });
      assert.ok(home(name), name);
    }
  }));

test("many uses of a long variable are not all expanded", () => {
  const text = `[Service]\nEnvironment=A=${"a".repeat(100_000)}\nExecStart=/bin/app ${"$A".repeat(10_000)}\n`;
  const [{ words }] = readCommands(contextOf({ name: "a.service", text, attachments: [] }), "ExecStart");
  assert.ok(words[1].length < 3_000_000);
});

/** Many times what a unit needs. Work that is quadratic in the size limit takes minutes. Unlike elapsed time, it ignores the host's load. */
const UNIT_CPU_MS_MAX = 15_000;

test("a unit of any shape is refused with an explanation, or is placed and shown", () => {
  const shapes = fc.oneof(...[listShapes, valueShapes, lineShapes].map((all) => fc.constantFrom(...all)));
  const lengths = fc.constantFrom(8 * 1024, 32 * 1024, 256 * 1024);

  const property = fc.property(fc.constantFrom(...baseNames), shapes, lengths, (base, shape, length) =>
    withLeader(async ({ leader, requests, replica, pass }) => {
      const beganMs = cpuMs();
      const given = [{ name: "a.service", text: unitOf(base, shape, length) }];
      const result = await requests.submit(given, start, "key").catch((error) => error);
      await pass(1_000);

      if (result instanceof Error) assert.instance(result, FlotillaError, result.stack);
      assert.is(replica.state.units.has("a.service"), !(result instanceof Error));
      assert.is(viewUnit(leader, "a.service")?.name, result instanceof Error ? undefined : "a.service");
      assert.ok(cpuMs() - beganMs < UNIT_CPU_MS_MAX, shape.title);
    }),
  );

  return fc.assert(property, { numRuns: 20, endOnFailure: true });
});

test.run();
