import "../../member-features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { fencedFile, leaseTarget } from "../../../src/core/lease/paths.ts";
import { observeUnits } from "../../../src/core/reconcile/observed-units.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { fakeMachine } from "../leader/link.ts";

const unit = "x.service";

function machineWithLease() {
  const machine = fakeMachine("m1");
  Object.assign(machine.link.inventory, { isLeaseActive: true });
  return machine;
}

/** The gate of a unit that was listed with one, as it is seen when something happens while the machine is looked at. */
async function gateAfter(happen: (machine: ReturnType<typeof fakeMachine>) => void, hadLapsed = false) {
  const machine = machineWithLease();
  machine.become(leaseTarget, "active");
  await machine.link.gate(unit, 7, undefined);

  const { states } = machine.link;
  machine.link.states = async (units) => {
    happen(machine);
    return states(units);
  };

  const sight = await observeUnits(
    machine.link,
    () => hadLapsed,
    () => {},
    systemClock,
  );

  return sight.of(unit).gate;
}

test("a gate is trusted, unless a fence may have taken it since it was listed", async () => {
  assert.is(await gateAfter(() => {}), 7);
  assert.is(await gateAfter(() => {}, true), -1);
  assert.is(await gateAfter((machine) => machine.become(leaseTarget, "inactive")), -1);

  const recovers = (machine: ReturnType<typeof fakeMachine>) => {
    machine.become(leaseTarget, "inactive");
    machine.become(leaseTarget, "active");
  };

  assert.is(await gateAfter(recovers), -1);
  const machine = machineWithLease();
  machine.become(leaseTarget, "active");
  await machine.link.gate(unit, 7, undefined);
  await machine.link.writeFiles([{ path: fencedFile, text: "100\n100\n", mode: 0o644 }]);

  assert.is(
    (
      await observeUnits(
        machine.link,
        () => false,
        () => {},
        systemClock,
      )
    ).of(unit).gate,
    -1,
  );
});

test.run();
