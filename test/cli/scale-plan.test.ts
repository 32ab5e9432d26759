import { test } from "uvu";
import * as assert from "uvu/assert";
import type { UnitView } from "../../src/api/contract/unit.ts";
import { lossOf, planScale } from "../../src/cli/units/scale-plan.ts";

const unit = (name: string, more: Partial<UnitView> = {}) =>
  ({ name, isDestroyed: false, isExclusive: false, ...more }) as UnitView;

const surplusOf = (count: number, ...units: UnitView[]) =>
  planScale("web@.service", count, units).surplus.map(({ name }) => name);

test("instances 1 to N are wanted, whatever is there", () => {
  assert.equal(planScale("web@.service", 3, [unit("web@2.service")]).wanted, [
    "web@1.service",
    "web@2.service",
    "web@3.service",
  ]);
  assert.equal(planScale("web@.service", 0, []).wanted, []);
});

test("the highest number goes first, by number and not by letters", () => {
  const all = ["web@2.service", "web@10.service", "web@1.service", "web@9.service"].map((name) => unit(name));
  assert.equal(surplusOf(1, ...all), ["web@10.service", "web@9.service", "web@2.service"]);
});

test("what is no numbered instance of the template stays", () => {
  const others = ["web@.service", "web@blue.service", "web@07.service", "web@5.socket", "other@5.service"];
  assert.equal(surplusOf(0, ...others.map((name) => unit(name))), []);
  assert.equal(surplusOf(0, unit("web@5.service", { isDestroyed: true })), []);
});

test("what a backup saves, by its own name or its template's, and what is exclusive have something to lose", () => {
  const savers = [{ by: "b.service", of: "web@.service" }];
  assert.is(lossOf(unit("web@2.service"), savers), "it has data that b.service backs up");
  assert.is(
    lossOf(unit("web@2.service"), [{ by: "b.service", of: "web@2.service" }]),
    "it has data that b.service backs up",
  );
  assert.is(lossOf(unit("other@2.service"), savers), undefined);
  assert.match(lossOf(unit("web@2.service", { isExclusive: true }), []) ?? "", /exclusive/);
});

test.run();
