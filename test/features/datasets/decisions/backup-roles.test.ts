import { test } from "uvu";
import * as assert from "uvu/assert";
import { createView } from "../../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { backupRolesOf } from "../../../../src/features/datasets/decisions/spec.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { testCluster } from "../../../core/cluster/state.ts";

function view(more: Readonly<Record<string, string>> = {}) {
  const { state, submit } = testCluster("m1");
  submit(
    { "app.service": "[Unit]\nRequires=back.service\n", "web.service": "[Unit]\nRequires=app.service\n" },
    "launched",
  );

  submit({
    "save.service": "[X-Flotilla]\nBackup=app.service\n",
    "idle.service": "[Unit]\nRequires=app.service\n",
  });

  submit({ "back.service": "[X-Flotilla]\nRestore=app.service\n", ...more });
  return createView(state, parseUnit);
}

test("who saves a unit, who brings it back, and what goes down with it", () => {
  const expected = {
    ...{ unit: "app.service", by: "save.service", restore: "back.service" },
    launched: ["app.service", "web.service"],
  };
  assert.equal(backupRolesOf(view(), "app.service"), expected);
  assert.equal(backupRolesOf(view(), "save.service"), expected);
});

test("a restore unit that was started goes down with the unit: it begins anew with it", () => {
  const { state, submit } = testCluster("m1");
  submit(
    {
      "app.service": "[Unit]\nRequires=back.service\n",
      "back.service": "[X-Flotilla]\nRestore=app.service\n",
      "save.service": "[X-Flotilla]\nBackup=app.service\n",
    },
    "launched",
  );

  const { launched } = backupRolesOf(createView(state, parseUnit), "app.service");
  assert.equal(launched, ["app.service", "back.service"]);
});

test("nobody, or more than one", () => {
  const codeOf = (name: string, more = {}) => {
    try {
      backupRolesOf(view(more), name);
    } catch (error) {
      if (error instanceof FlotillaError) return error.code;
      throw error;
    }

    return undefined;
  };

  assert.is(codeOf("web.service"), "backup-none");
  assert.is(codeOf("nix.service"), "unit-not-found");

  const twice = { "save2.service": "[X-Flotilla]\nBackup=app.service\n" };
  assert.is(codeOf("app.service", twice), "backup-ambiguous");
  assert.is(codeOf("save2.service", twice), undefined);
});

test.run();
