import { test } from "uvu";
import * as assert from "uvu/assert";
import { createView } from "../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { checkVolume, releaseCommand } from "../../../src/features/volumes/requests.ts";
import { FlotillaError } from "../../../src/util/error.ts";
import { testCluster } from "../../core/cluster/state.ts";

const unit = "flotilla-attach@db.service";

const mountText = (what = "/run/flotilla-volumes/db") =>
  `[Mount]\nWhat=${what}\n[X-Flotilla]\nDriver=loop\nVolume=db\n`;

const refusal = (code: string) => (error: unknown) =>
  error instanceof FlotillaError && error.code === code && error.hint !== undefined;

test("a mount has its volume under its own path", () => {
  const check = (what?: string) => checkVolume(parseUnit("mnt-db.mount", mountText(what)));
  assert.throws(() => check("/run/flotilla-volumes/other"), refusal("volume-what"));
  assert.not.throws(() => check("/dev/drbd0"));
  assert.not.throws(() => check());
});

test("a person's word is asked for only about whom the volume waits for", () => {
  const { state, do: apply, submit } = testCluster("m1");
  submit({ "mnt-db.mount": mountText(), [unit]: "[Service]\n" });

  const view = createView(state, parseUnit);
  assert.throws(() => releaseCommand(view, "other", "i-1", "ann"), refusal("volume-not-found"));
  assert.throws(() => releaseCommand(view, "db", "i-1", "ann"), refusal("volume-not-held"));

  const problem = { code: "volume-held", message: "", owner: "i-1" };
  apply({ kind: "volume-step", volume: "db", unit, machine: "m1", what: "not attached", problem });

  const order = { kind: "release-volume", volume: "db", owner: "i-1", operator: "ann" } as const;
  assert.equal(releaseCommand(view, "db", "i-1", "ann"), order);
});

test.run();
