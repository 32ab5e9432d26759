import { test } from "uvu";
import * as assert from "uvu/assert";
import { placementNumberOf } from "../../../../src/core/cluster/placement-history.ts";
import type { Placement } from "../../../../src/core/cluster/state.ts";
import type { MachineController } from "../../../../src/core/leader/machines/controller.ts";
import { createRecoveryController } from "../../../../src/core/leader/recovery.ts";
import { decideDataReturn } from "../../../../src/features/datasets/decisions/placement.ts";
import { testCluster } from "../../../core/cluster/state.ts";
import { testContext } from "../../../core/leader/test-context.ts";

const unit = "app.service";
const missing = "data-elsewhere";

/** The unit ran on m1, and cannot start on m2 because of the problem with this code. */
function scene(problem: string | undefined) {
  const cluster = testCluster("m1", "m2");
  cluster.submit({ [unit]: "[Service]\nExecStart=/bin/app\n" }, "launched");

  const placement = () => cluster.state.placements.get(unit) as Placement;

  const place = (machine: string) =>
    cluster.do({
      ...{ kind: "place", machine, bootId: `boot-of-${machine}`, reason: "test" },
      units: [{ unit, exclusive: true, resources: [] }],
    });

  const held = () => {
    const { machine, bootId, generation } = placement();
    return { machine, bootId, units: [{ unit, generation }] };
  };

  place("m1");
  const stay = placementNumberOf(placement());
  cluster.do({ kind: "newest-data", unit, machine: "m1", stay, origin: "kept", isMarked: true });

  cluster.do({
    ...{ kind: "release", held: held() },
    proof: { kind: "stopped", machine: "m1", bootId: "boot-of-m1" },
  });

  place("m2");
  const context = testContext(cluster);
  let isBack = false;

  const plannedMoves = {
    destination: () => undefined,
    plan: (_: string, to: string | undefined) => ({ to: to ?? "", from: [held()] }),
    ...{ prepare: async (move: unknown) => ({ move, running: [] }), abandon: () => {} },
    ...{ follow: () => {}, leave: () => {} },
  };

  const controller = (machine: string): [string, MachineController] => [
    machine,
    {
      get phase() {
        return machine === "m2" || isBack ? "ready" : "away";
      },
      unitProblem: () => problem && "the start failed",
      unitProblemCode: () => problem,
    } as MachineController,
  ];

  const controllers = new Map(["m1", "m2"].map(controller));
  for (const [id, machine] of controllers) context.controllers.set(id, machine);

  const returning = createRecoveryController(context, plannedMoves as never, decideDataReturn);

  const look = async () => {
    returning.look([unit]);
    await new Promise(setImmediate);
    return cluster.state.moves.get(unit);
  };

  return {
    look,
    comeBack: () => {
      isBack = true;
    },
  };
}

test("a unit that waits for its data goes to their machine once that is back", async () => {
  const { look, comeBack } = scene(missing);
  assert.is(await look(), undefined);

  comeBack();
  assert.is(await look(), "m1");
});

test("what runs, or fails for another reason, stays where it is", async () => {
  for (const problem of [undefined, "volume-held"]) {
    const { look, comeBack } = scene(problem);
    comeBack();
    assert.is(await look(), undefined);
  }
});

test.run();
